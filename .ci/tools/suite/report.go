package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// report prints the result of each package and the whole output of each failed test.
type report struct {
	out               io.Writer
	module            string
	verbose, progress bool
	// pending are the tests that have not ended, and output is what they printed. The keys are "./dir TestName".
	pending  map[string]bool
	output   map[string][]string
	passed   int
	problems []string
}

func newReport(out io.Writer, module string, tests map[string][]string) *report {
	r := &report{out: out, module: module, pending: map[string]bool{}, output: map[string][]string{}}
	for dir, names := range tests {
		for _, name := range names {
			r.pending[dir+" "+name] = true
		}
	}
	return r
}

func (r *report) read(in io.Reader) error {
	for events := json.NewDecoder(in); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return err
		}
		r.handle(e)
	}
	return nil
}

// logPrefix is the position that package testing puts before a logged line.
var logPrefix = regexp.MustCompile(`^\s+\w+\.go:\d+: `)

func (r *report) handle(e event) {
	dir := "." + strings.TrimPrefix(e.Package, r.module)
	top, _, subtest := strings.Cut(e.Test, "/")
	key := dir + " " + top
	switch {
	case e.Action == "build-output", e.Test == "" && strings.HasPrefix(e.Output, "ok  \t"):
		fmt.Fprint(r.out, e.Output)
	case strings.HasPrefix(e.Output, "=== "):
	case e.Action == "output":
		r.output[key] = append(r.output[key], e.Output)
		if r.verbose {
			fmt.Fprint(r.out, logPrefix.ReplaceAllString(e.Output, ""))
		}
	case e.Action == "skip":
		r.problems = append(r.problems, "skipped: "+dir+" "+e.Test+" (a test that cannot run must fail)")
		delete(r.pending, key)
	case e.Action == "fail" && e.Test == "":
		r.failPackage(dir)
	case e.Action == "fail" && !subtest:
		r.problems = append(r.problems, "failed: "+key+lastMessages(r.output[key]))
		r.flush(key)
		delete(r.pending, key)
	case e.Action == "pass" && e.Test != "" && !subtest:
		if r.passed++; r.progress && !r.verbose {
			fmt.Fprintf(r.out, "    %s (%.0f s)\n", key, e.Elapsed)
		}
		delete(r.output, key)
		delete(r.pending, key)
	}
}

// lastMessages returns the first line of a test's last few messages. The cause of a failure is usually among them, but
// hard to find in the whole output, which ends with the daemons' logs.
func lastMessages(output []string) string {
	const most = 5
	var lines []string
	for _, line := range output {
		if logPrefix.MatchString(line) {
			lines = append(lines, fmt.Sprintf("\n    %.600s", strings.TrimSpace(line)))
		}
	}
	return strings.Join(lines[max(0, len(lines)-most):], "")
}

// failPackage also prints the output of tests that a panic or a timeout kept from ending.
func (r *report) failPackage(dir string) {
	for _, key := range slices.Sorted(maps.Keys(r.output)) {
		if strings.HasPrefix(key, dir+" ") {
			r.flush(key)
		}
	}
	if !slices.ContainsFunc(r.problems, func(p string) bool { return strings.HasPrefix(p, "failed: "+dir+" ") }) {
		r.problems = append(r.problems, "failed: "+dir)
	}
}

func (r *report) flush(key string) {
	if !r.verbose {
		fmt.Fprint(r.out, strings.Join(r.output[key], ""))
	}
	delete(r.output, key)
}

// finish prints the totals and returns all problems as one error.
func (r *report) finish() error {
	for _, key := range slices.Sorted(maps.Keys(r.pending)) {
		r.problems = append(r.problems, "did not finish: "+key)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed\n", r.passed, len(r.problems))
	if len(r.problems) > 0 {
		return errors.New(strings.Join(r.problems, "\n"))
	}
	return nil
}
