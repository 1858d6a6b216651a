// Command apidiff prints how the Go API of Sluice differs from that of older source trees.
//
//	apidiff NEW OLD...
//
// Each line has the base name of an old tree, "compatible" or "incompatible", and the change, separated by tabs.
//
// golang.org/x/exp/apidiff compares a type of another package only by its name. Users also reach internal types,
// through aliases, fields and results, so this program compares those too.
package main

import (
	"cmp"
	"fmt"
	"go/token"
	"go/types"
	"log"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: apidiff NEW OLD...")
	}
	trees, err := load(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	for _, old := range trees[1:] {
		for _, c := range changes(old, trees[0]) {
			kind := "incompatible"
			if c.Compatible {
				kind = "compatible"
			}
			fmt.Printf("%s\t%s\t%s\n", filepath.Base(old.dir), kind, c.Message)
		}
	}
}

// subject matches the top-level name that a message of apidiff is about.
var subject = regexp.MustCompile(`^\(?\*?(\w+)`)

func changes(old, current *tree) (found []apidiff.Change) {
	all := func(string) bool { return true }
	add := func(from, to *types.Package, counts func(name string) bool) {
		for _, c := range apidiff.Changes(from, to).Changes {
			if name := subject.FindStringSubmatch(c.Message); name == nil || counts(name[1]) {
				c.Message = strings.TrimPrefix(from.Path(), module) + "." + c.Message
				found = append(found, c)
			}
		}
	}
	for path, pkg := range old.public {
		add(pkg, cmp.Or(current.public[path], types.NewPackage(path, pkg.Name())), all)
	}
	for path, pkg := range current.public {
		if old.public[path] == nil {
			add(types.NewPackage(path, pkg.Name()), pkg, all)
		}
	}
	for _, name := range old.exposed() {
		if now := current.successor(name); now != nil { // otherwise what led to it has changed
			add(name.Pkg(), now.Pkg(), func(changed string) bool { return changed == name.Name() })
		}
	}
	slices.SortFunc(found, func(a, b apidiff.Change) int { return strings.Compare(a.Message, b.Message) })
	return found
}

// exposed returns the types of internal packages that a user can reach.
func (t *tree) exposed() (names []*types.TypeName) {
	r := reach{}
	for _, pkg := range t.public {
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				r.visit(pkg.Scope().Lookup(name).Type())
			}
		}
	}
	for name := range r {
		if isInternal(name.Pkg().Path()) {
			names = append(names, name)
		}
	}
	return names
}

// successor returns the type that an internal type of another tree is in this one, or nil. It follows an alias.
func (t *tree) successor(old *types.TypeName) *types.TypeName {
	for _, path := range slices.Sorted(maps.Keys(t.checked)) {
		pkg := t.checked[path]
		if name, ok := pkg.Scope().Lookup(old.Name()).(*types.TypeName); ok && pkg.Path() == old.Pkg().Path() {
			if named, ok := types.Unalias(name.Type()).(*types.Named); ok {
				return named.Obj()
			}
		}
	}
	return nil
}

// reach is a set of the module's types.
type reach map[*types.TypeName]bool

func (r reach) visit(typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		for argument := range typ.TypeArgs().Types() {
			r.visit(argument)
		}
		if name := typ.Obj(); name.Pkg() != nil && strings.HasPrefix(name.Pkg().Path(), module) && !r[name] {
			r[name] = true
			r.visit(typ.Underlying())
			for method := range typ.Methods() {
				r.visitExported(method)
			}
		}
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				r.visit(field.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			r.visitExported(method)
		}
	case *types.Signature:
		for _, v := range slices.AppendSeq(slices.Collect(typ.Params().Variables()), typ.Results().Variables()) {
			r.visit(v.Type())
		}
	case *types.Map:
		r.visit(typ.Key())
		r.visit(typ.Elem())
	case interface{ Elem() types.Type }:
		r.visit(typ.Elem())
	}
}

func (r reach) visitExported(method *types.Func) {
	if method.Exported() {
		r.visit(method.Type())
	}
}
