package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
)

// module is one version of the module under test.
type module struct {
	path string
	// packages contains the public packages and the module's packages that they import.
	packages map[string]*types.Package
}

// isPublic reports whether a package of the module has to stay compatible.
func (m module) isPublic(path string) bool {
	dir := strings.TrimPrefix(path, m.path) + "/"
	return !strings.Contains(dir, "/internal/") && !strings.HasPrefix(dir, "/e2e/")
}

// listedPackage is the output of go list for one package.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles, Imports      []string
	ImportMap             map[string]string
	Module                struct{ Path string }
}

// loader type-checks declarations from source, which is much faster than compiling an old commit.
type loader struct {
	files *token.FileSet
	// dependencies caches the packages of other modules by their directory and imports.
	dependencies map[string]*types.Package
}

func newLoader() loader { return loader{token.NewFileSet(), map[string]*types.Package{}} }

// loadCommit loads a commit of the repository in root.
func (l loader) loadCommit(root, commit string) (module, error) {
	dir, err := os.MkdirTemp("", "apicheck")
	if err != nil {
		return module{}, err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "source.tar")
	args := []string{"archive", "--output", archive, commit, "--", "*.go", "*go.mod", "go.*", ":!*_test.go"}
	if _, err := run(root, "git", args...); err != nil {
		return module{}, fmt.Errorf("%w\nIn a shallow clone, run: git fetch --unshallow", err)
	}
	if _, err := run(dir, "tar", "-xf", archive); err != nil {
		return module{}, err
	}
	return l.load(dir)
}

// load loads the module in dir.
func (l loader) load(dir string) (module, error) {
	m := module{packages: map[string]*types.Package{}}
	all, err := list(dir, "-find", "./...")
	if err != nil {
		return m, err
	}
	var public []string
	for _, p := range all {
		m.path = p.Module.Path
		if p.Name != "main" && len(p.GoFiles) > 0 && m.isPublic(p.ImportPath) {
			public = append(public, p.ImportPath)
		}
	}
	if len(public) == 0 {
		return m, fmt.Errorf("no public packages in %s", dir)
	}
	needed, err := list(dir, append([]string{"-deps"}, public...)...)
	if err != nil {
		return m, err
	}
	loaded := map[string]*types.Package{}
	for _, p := range needed { // go list prints a package after its imports
		key := p.Dir
		for _, path := range p.Imports {
			key += fmt.Sprintf(" %p", loaded[path])
		}
		pkg := l.dependencies[key]
		if pkg == nil {
			if pkg, err = l.typeCheck(p, loaded); err != nil {
				return m, err
			}
		}
		loaded[p.ImportPath] = pkg
		if p.Module.Path == m.path {
			m.packages[p.ImportPath] = pkg
		} else {
			l.dependencies[key] = pkg
		}
	}
	return m, nil
}

func (l loader) typeCheck(p listedPackage, loaded map[string]*types.Package) (*types.Package, error) {
	if p.ImportPath == "unsafe" {
		return types.Unsafe, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(l.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer{loaded, p.ImportMap}}
	return config.Check(p.ImportPath, l.files, files, nil)
}

// checkProgram type-checks a file against one version. The file can import only the module's packages.
func (l loader) checkProgram(path string, m module, version string) error {
	file, err := parser.ParseFile(l.files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	var errs []error
	config := types.Config{Importer: importer{loaded: m.packages}, Error: func(err error) {
		errs = append(errs, fmt.Errorf("does not compile against %s: %w", version, err))
	}}
	_, _ = config.Check("main", l.files, []*ast.File{file}, nil) // Error receives every error
	return errors.Join(errs...)
}

// importer implements types.Importer for packages that are already loaded.
type importer struct {
	loaded   map[string]*types.Package
	vendored map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	return i.loaded[cmp.Or(i.vendored[path], path)], nil
}

func list(dir string, args ...string) ([]listedPackage, error) {
	const fields = "-json=ImportPath,Name,Dir,GoFiles,Imports,ImportMap,Module"
	out, err := run(dir, "go", append([]string{"list", fields}, args...)...)
	if err != nil {
		return nil, err
	}
	var packages []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}
