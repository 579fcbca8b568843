// Command apicheck fails if the Go API of a working tree is incompatible with earlier commits.
//
//	apicheck ROOT COMMIT...
//
// It runs apidiff on the importable packages outside internal/ and e2e/, and follows the internal types that they
// expose. The file .ci/api.accepted lists exceptions, one "COMMIT SYMBOL" per line. If there is a program
// .ci/testdata/COMMIT.go, it must compile against both that commit and the working tree.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: apicheck ROOT COMMIT...")
		os.Exit(64)
	}
	debug.SetGCPercent(400) // most allocations are short-lived syntax trees
	if err := check(os.Args[1], os.Args[2:]...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns an error that lists the incompatible changes since each commit.
func check(root string, commits ...string) error {
	text, err := os.ReadFile(filepath.Join(root, ".ci", "api.accepted"))
	if err != nil {
		return err
	}
	accepted := strings.Split(string(text), "\n")
	l := newLoader()
	current, err := l.load(root)
	if err != nil {
		return err
	}
	var breaks []error
	for _, commit := range commits {
		old, err := l.loadCommit(root, commit)
		if err != nil {
			return err
		}
		program := filepath.Join(root, ".ci", "testdata", commit+".go")
		if _, err := os.Stat(program); err == nil {
			breaks = append(breaks, l.checkProgram(program, old, commit),
				l.checkProgram(program, current, "the working tree"))
		}
		for _, change := range incompatibleChanges(old, current) {
			if symbol, _, _ := strings.Cut(change, ": "); !slices.Contains(accepted, commit+" "+symbol) {
				breaks = append(breaks, fmt.Errorf("incompatible with %s %s", commit, change))
			}
		}
	}
	return errors.Join(breaks...)
}

// run returns the standard output of a command.
func run(dir, name string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(context.Background(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
