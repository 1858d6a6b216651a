package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/server/config"
)

// bom is a software bill of materials in the format CycloneDX 1.6. It has no serial number, so that it is reproducible.
type bom struct {
	Format      string `json:"bomFormat"`
	SpecVersion string `json:"specVersion"`
	Metadata    struct {
		Timestamp time.Time    `json:"timestamp"`
		Component bomComponent `json:"component"`
	} `json:"metadata"`
	Components   []bomComponent  `json:"components"`
	Dependencies []bomDependency `json:"dependencies"`
}

type bomComponent struct {
	Ref     string    `json:"bom-ref"`
	Type    string    `json:"type"`
	Name    string    `json:"name"`
	Version string    `json:"version,omitempty"`
	PURL    string    `json:"purl,omitempty"`
	Hashes  []bomHash `json:"hashes,omitempty"`
}

type bomHash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

type bomDependency struct {
	Ref       string   `json:"ref"`
	DependsOn []string `json:"dependsOn"`
}

// sbom writes the bill of materials beside the bundle and returns its path.
func (b *bundle) sbom() (string, error) {
	doc := bom{Format: "CycloneDX", SpecVersion: "1.6"}
	release := bomDependency{Ref: filepath.Base(b.dir)}
	doc.Metadata.Timestamp = b.committed.UTC()
	doc.Metadata.Component = bomComponent{Ref: release.Ref, Type: "application", Name: "sluice", Version: config.Own}
	for _, p := range programs {
		if err := doc.addProgram(filepath.Join(b.dir, p.name)); err != nil {
			return "", err
		}
		release.DependsOn = append(release.DependsOn, p.name)
	}
	doc.Dependencies = append(doc.Dependencies, release)
	text, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return "", err
	}
	path := b.dir + ".cdx.json"
	return path, writeFile(path, append(text, '\n'), 0o644)
}

// addProgram adds an executable and the modules that the linker has recorded in it.
func (doc *bom) addProgram(path string) error {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	name := filepath.Base(path)
	doc.Components = append(doc.Components, bomComponent{
		Ref: name, Type: "application", Name: name,
		Hashes: []bomHash{{"SHA-256", fmt.Sprintf("%x", sha256.Sum256(data))}},
	})
	modules := []string{doc.addModule("stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Replace != nil {
			m = m.Replace
		}
		modules = append(modules, doc.addModule(m.Path, m.Version))
	}
	doc.Dependencies = append(doc.Dependencies, bomDependency{name, modules})
	return nil
}

// addModule lists a module once and returns its reference.
func (doc *bom) addModule(path, version string) string {
	purl := "pkg:golang/" + path + "@" + url.QueryEscape(version)
	if !slices.ContainsFunc(doc.Components, func(c bomComponent) bool { return c.Ref == purl }) {
		doc.Components = append(doc.Components,
			bomComponent{Ref: purl, Type: "library", Name: path, Version: version, PURL: purl})
	}
	return purl
}
