package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withoutPaths removes the paths that the shell made of a wildcard after --from. The group is the first argument or
// the last.
func (f *restoreFlags) withoutPaths(given []string) []string {
	if len(f.inputs) == 0 || len(given) < 2 {
		return given
	}
	group, last := given[0], given[len(given)-1]
	if pathExists(group) && (!pathExists(last) || !fleet.ValidName(group) && fleet.ValidName(last)) {
		group = last
	}
	isPath := func(arg string) bool { return arg == group || pathExists(arg) }
	return append([]string{group}, slices.DeleteFunc(slices.Clone(given), isPath)...)
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// files returns the data files that --from names. If it names a store or is absent, it returns nil and sets f.from.
func (f *restoreFlags) files(cmd *cobra.Command, group string, pointInTime bool) (*tempserver.Input, error) {
	if len(f.inputs) == 0 {
		return nil, nil
	}
	paths := expandWildcards(f.inputs)
	for _, path := range paths {
		switch isStore := f.isStore(path, group); {
		case isStore && len(paths) > 1:
			return nil, usagef("--from can be repeated only for data files; a restore reads one store")
		case isStore:
			f.from = path
			return nil, nil
		case path == tempserver.Stdin && isTerminal(cmd.InOrStdin()):
			return nil, usagef("--from - reads the data from standard input, which is a terminal; pipe a file in")
		}
		f.stdinIsData = f.stdinIsData || isStdin(cmd, path)
	}
	files, err := tempserver.Find(cmd.Context(), paths, tempserver.FindOptions{Stdin: cmd.InOrStdin(), PreferAOF: pointInTime})
	if errors.Is(err, tempserver.ErrNoData) && len(paths) == 1 {
		if stat, statErr := os.Stat(paths[0]); statErr == nil && stat.IsDir() { // a store without backups, or not mounted
			f.from = paths[0]
			return nil, nil
		}
		return nil, fmt.Errorf("%w; if it is a copy of a backup store, unpack it and pass the directory", err)
	}
	if err == nil && (f.of != "" || f.id != "") {
		files.Close()
		return nil, usagef("%s: --of and --backup apply only to a backup store, not to data files", inputsName(f.inputs))
	}
	return files, err
}

// expandWildcards expands the patterns that the shell left alone, as in --from=*.rdb, and drops repeated paths.
func expandWildcards(inputs []string) (paths []string) {
	for _, input := range inputs {
		matches, _ := filepath.Glob(input) // a malformed pattern is an ordinary name
		if len(matches) == 0 || pathExists(input) {
			matches = []string{input}
		}
		for _, path := range matches {
			if !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func (f *restoreFlags) isStore(path, group string) bool {
	if path == "" || strings.Contains(path, "://") || strings.Contains(path, ":") && !pathExists(path) {
		return true
	}
	name, _ := f.conn.fleetName() // the next step reports the error
	name = cmp.Or(f.fleet, name)
	own, _ := fs.Glob(os.DirFS(path), name+"/"+group+"/backups")
	others, _ := fs.Glob(os.DirFS(path), "*/*/backups/*/manifest.json")
	return len(own)+len(others) > 0
}

func isStdin(cmd *cobra.Command, path string) bool {
	stdin, isFile := cmd.InOrStdin().(*os.File)
	if path == tempserver.Stdin || !isFile {
		return path == tempserver.Stdin
	}
	a, errA := stdin.Stat()
	b, errB := os.Stat(path)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// inputsName names the inputs in the output and in the event log.
func inputsName(inputs []string) string {
	switch {
	case len(inputs) > 1:
		return fmt.Sprintf("%s and %d more", inputsName(inputs[:1]), len(inputs)-1)
	case inputs[0] == tempserver.Stdin:
		return "standard input"
	}
	return inputs[0]
}
