package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// selection describes the tests to run. The zero value is the suite of make test.
type selection struct{ tag, mark, run, skip string }

var (
	firstTag = regexp.MustCompile(`(?m)^//go:build (\S+)`)
	testFunc = regexp.MustCompile(`(?m)((?:^//suite:.*\n)*)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)
)

// find returns the names of the selected tests by package directory. It searches the whole module if dirs is empty.
func (s selection) find(dirs []string) (map[string][]string, error) {
	top, _, _ := strings.Cut(s.run, "/")
	run, runErr := regexp.Compile(top)
	skip, skipErr := regexp.Compile(cmp.Or(s.skip, "^$"))
	if err := errors.Join(runErr, skipErr); err != nil {
		return nil, err
	}
	tests := map[string][]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "testdata" || isModule(path)) {
			return fs.SkipDir
		}
		dir := filepath.Dir(path)
		named := slices.ContainsFunc(dirs, func(given string) bool { return filepath.Clean(given) == dir })
		if !strings.HasSuffix(path, "_test.go") || len(dirs) > 0 && !named {
			return nil
		}
		names, err := s.inFile(path)
		for _, name := range names {
			if run.MatchString(name) && !skip.MatchString(name) {
				tests["./"+dir] = append(tests["./"+dir], name)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		if tests["./"+filepath.Clean(dir)] == nil {
			return nil, fmt.Errorf("no test in %s is selected; check the build tag and the patterns", dir)
		}
	}
	if len(tests) == 0 {
		return nil, errors.New("no test is selected; check the build tag and the patterns")
	}
	return tests, nil
}

// isModule reports whether dir is the root of another module, whose tests go test cannot run from here.
func isModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}

// inFile returns a file's tests that have the selected tag and mark. A test that no suite would run is an error.
func (s selection) inFile(path string) (names []string, err error) {
	text, err := os.ReadFile(path)
	tag := ""
	if m := firstTag.FindSubmatch(text); m != nil {
		tag = string(m[1])
	}
	for _, m := range testFunc.FindAllStringSubmatch(string(text), -1) {
		if !slices.Contains([]string{"", "integration", "long", "e2e", "sim", "cuts"}, tag) {
			return nil, fmt.Errorf("%s: no suite runs tests with the build tag %s", path, tag)
		}
		if tag == s.tag && (s.mark == "" || strings.Contains(m[1], "//suite:"+s.mark+"\n")) {
			names = append(names, m[2])
		}
	}
	return names, err
}

// pattern returns the value of -run for exactly these top-level tests, and for the selected subtests.
func (s selection) pattern(names []string) string {
	pattern := "^(" + strings.Join(names, "|") + ")$"
	if _, subtests, found := strings.Cut(s.run, "/"); found {
		pattern += "/" + subtests
	}
	return pattern
}
