package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// generate returns all mutants and the instrumented files, keyed by path relative to the module
// root.
func generate(root string, all []target) ([]*mutant, map[string][]byte, error) {
	var mutants []*mutant
	files := map[string][]byte{}
	next := 0
	for i := range all {
		t := &all[i]
		names, err := t.sources(root)
		if err != nil {
			return nil, nil, err
		}
		pkg := ""
		for _, name := range names {
			found, code, p, err := mutateFile(root, name, &next)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", name, err)
			}
			for _, m := range found {
				m.target = t
			}
			mutants, files[name], pkg = append(mutants, found...), code, p
		}
		files[path.Join(t.dir, "zz_mutants.go")] = fmt.Appendf(nil, switchCode, pkg, next+1)
	}
	return mutants, files, nil
}

// sources returns the target's listed files, or else all its non-test Go files.
func (t *target) sources(root string) ([]string, error) {
	var out []string
	for _, f := range t.files {
		out = append(out, path.Join(t.dir, f))
	}
	if len(out) > 0 {
		return out, nil
	}
	entries, err := os.ReadDir(filepath.Join(root, t.dir))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if n := e.Name(); strings.HasSuffix(n, ".go") && !strings.HasSuffix(n, "_test.go") {
			out = append(out, path.Join(t.dir, n))
		}
	}
	return out, nil
}

func mutateFile(root, name string, next *int) (found []*mutant, code []byte, pkg string, err error) {
	fset := token.NewFileSet()
	// Drop comments: they are not needed and would be printed in the wrong places.
	f, err := parser.ParseFile(fset, filepath.Join(root, name), nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, nil, "", err
	}
	m := &mutator{fset: fset, file: name, next: next, seen: map[string]int{}}
	if err := m.rewrite(f); err != nil {
		return nil, nil, "", err
	}
	var out bytes.Buffer
	if err := format.Node(&out, token.NewFileSet(), f); err != nil {
		return nil, nil, "", err
	}
	return m.mutants, out.Bytes(), f.Name.Name, nil
}

// inPackagesOf returns the files in the packages of these mutants. Other packages then come from the build cache.
func inPackagesOf(mutants []*mutant, files map[string][]byte) map[string][]byte {
	files = maps.Clone(files)
	maps.DeleteFunc(files, func(name string, _ []byte) bool {
		return !slices.ContainsFunc(mutants, func(m *mutant) bool { return m.target.dir == path.Dir(name) })
	})
	return files
}

// writeOverlay writes the instrumented files to temp and returns the path for go's -overlay flag.
func writeOverlay(temp, root string, files map[string][]byte) (string, error) {
	replace := map[string]string{}
	for name, code := range files {
		to := filepath.Join(temp, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(to, code, 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, name)] = to
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(temp, "overlay.json")
	return file, os.WriteFile(file, b, 0o600)
}

// inSet returns the mutants of the packages that decide who is master, of the rest, or all.
func inSet(all []*mutant, set string) ([]*mutant, error) {
	switch set {
	case "", "all":
		return all, nil
	case "master", "rest":
		return slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return m.target.decidesMaster() != (set == "master") }), nil
	}
	return nil, fmt.Errorf("invalid set %q: use all, master or rest", set)
}

// sample returns n random mutants in their original order, or all if n is 0.
func sample(all []*mutant, n int, seed uint64) (chosen []*mutant) {
	if n <= 0 || n >= len(all) {
		return all
	}
	indexes := rand.New(rand.NewPCG(seed, 0)).Perm(len(all))[:n] //nolint:gosec // a repeatable sample
	slices.Sort(indexes)
	for _, i := range indexes {
		chosen = append(chosen, all[i])
	}
	return chosen
}

// choose returns the mutants selected by -share and -only. A share is contiguous, so that it needs
// only a few test binaries.
func choose(all []*mutant, share, only string) ([]*mutant, error) {
	var part, of int
	if _, err := fmt.Sscanf(share, "%d/%d", &part, &of); err != nil || part < 1 || part > of {
		return nil, fmt.Errorf("invalid share %q: use a fraction such as 3/10", share)
	}
	var out []*mutant
	for i, m := range all {
		if i*of/len(all) == part-1 && strings.Contains(m.name, only) && len(m.target.depths) > 0 {
			out = append(out, m)
		}
	}
	return slices.Clip(out), nil
}

// among filters chosen by the names in file, one per line. An unknown name is an error, because it
// would look like a caught mutant.
func among(chosen, all []*mutant, file string) ([]*mutant, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		name := strings.TrimSpace(line)
		if name != "" && !slices.ContainsFunc(all, func(m *mutant) bool { return m.name == name }) {
			return nil, fmt.Errorf("%s names a mutant that does not exist: %s", file, name)
		}
		listed[name] = true
	}
	return slices.DeleteFunc(chosen, func(m *mutant) bool { return !listed[m.name] }), nil
}
