package api

import (
	"flag"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
)

const listFile = "testdata/exported.txt"

var rewrite = flag.Bool("rewrite", false, "add new exported names to "+listFile)

func TestExportedNamesMatchTheList(t *testing.T) {
	text, err := os.ReadFile(listFile)
	if err != nil {
		t.Fatal(err)
	}
	listed, exported := strings.Fields(string(text)), exportedNames(t)
	if lost := missingFrom(exported, listed); len(lost) > 0 {
		t.Errorf("programs may use these names, which are no longer exported:\n%s", strings.Join(lost, "\n"))
	}
	switch added := missingFrom(listed, exported); {
	case *rewrite:
		all := slices.Sorted(slices.Values(append(listed, added...)))
		if err := os.WriteFile(listFile, []byte(strings.Join(all, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	case len(added) > 0:
		t.Errorf("a released name must stay for ever. If users need these, run this test with -rewrite; "+
			"otherwise use an internal package:\n%s", strings.Join(added, "\n"))
	}
}

// missingFrom returns the names that set lacks.
func missingFrom(set, names []string) []string {
	has := map[string]bool{}
	for _, name := range set {
		has[name] = true
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return has[name] })
}

// exportedNames returns every name, field and method that another module can use.
func exportedNames(t *testing.T) (names []string) {
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f",
		`{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
	list.Dir, list.Stderr = process.Root(), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	for path := range files {
		if slices.Contains(strings.Split(path, "/"), "internal") {
			continue
		}
		pkg, err := loader.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			qualified := strings.TrimPrefix(path, "sluice/") + "." + name
			names = append(names, qualified)
			for _, member := range members(pkg.Scope().Lookup(name)) {
				names = append(names, qualified+"."+member)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// members returns the exported fields and methods of a type, also through an alias.
func members(object types.Object) (names []string) {
	if _, ok := object.(*types.TypeName); !ok {
		return nil
	}
	typ := object.Type()
	if s, ok := typ.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			names = append(names, field.Name())
		}
	}
	if !types.IsInterface(typ) {
		typ = types.NewPointer(typ)
	}
	for method := range types.NewMethodSet(typ).Methods() {
		names = append(names, method.Obj().Name())
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}
