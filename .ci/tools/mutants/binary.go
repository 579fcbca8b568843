package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// binary is a test binary with all mutants compiled in.
type binary struct {
	path, dir, temp string
	args            []string
	tests           []*test
}

// test is a top-level test, and what it does without a mutant.
type test struct {
	name     string
	duration time.Duration
	// reaches holds the numbers of the mutants that would change a value or a branch in the test.
	reaches map[int]bool
}

// build compiles the test binary for d and profiles its tests.
func (r *runner) build(ctx context.Context, d depth, path string) (*binary, error) {
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-tags=integration,sim",
		"-overlay", r.overlay, "-o", path, "./"+d.dir)
	cmd.Dir = r.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("building the mutants of %s: %w\n%s", d.dir, err, out)
	}
	b := &binary{path: path, dir: filepath.Join(r.root, d.dir), temp: r.temp, args: d.args}
	// A failed property test must neither write into the source tree nor spend time on shrinking.
	rapid := []string{"-rapid.nofailfile", "-rapid.shrinktime=0s"}
	if b.command(ctx, append(rapid, "-test.list=^$")...).Run() == nil {
		b.args = slices.Concat(b.args, rapid)
	}
	names, err := b.command(ctx, "-test.list=(?:"+d.run+")").Output()
	if err != nil {
		return nil, fmt.Errorf("listing the tests of %s: %w", d.dir, err)
	}
	for _, name := range testName.FindAllString(string(names), -1) {
		t, err := b.profile(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.dir, err)
		}
		b.tests = append(b.tests, t)
	}
	if len(b.tests) == 0 {
		return nil, fmt.Errorf("%s has no test that matches %q", d.dir, d.run)
	}
	return b, nil
}

// testName matches a line of -test.list that -test.run can select.
var testName = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\w*$`)

// profile runs a test without a mutant. It must pass, or it would catch every mutant.
func (b *binary) profile(ctx context.Context, name string) (*test, error) {
	log := b.path + ".reached"
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return nil, err
	}
	began := time.Now()
	failure, err := b.run(ctx, name, 5*time.Minute, "MUTANT_LOG="+log)
	if err != nil || failure != "" {
		return nil, errors.Join(fmt.Errorf("without any mutant %s fails", name), err)
	}
	t := &test{name: name, duration: time.Since(began), reaches: map[int]bool{}}
	numbers, err := os.ReadFile(log)
	if err != nil {
		return nil, err
	}
	for field := range strings.FieldsSeq(string(numbers)) {
		n, err := strconv.Atoi(field)
		if err != nil {
			return nil, err
		}
		t.reaches[n] = true
	}
	return t, nil
}

// try runs t with m enabled, and returns the name of the test or subtest that fails, or "".
func (b *binary) try(ctx context.Context, t *test, m *mutant) (string, error) {
	return b.run(ctx, t.name, 5*time.Second+5*t.duration, "MUTANT="+strconv.Itoa(m.number))
}

func (b *binary) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.path, slices.Concat(b.args, args)...)
	cmd.Dir = b.dir
	// With TMPDIR, the directories left by a panic or a hang are removed with the binaries.
	cmd.Env = append(os.Environ(), "TMPDIR="+b.temp, "GOGC=400")
	return cmd
}

// errTimeout does not count as a catch, because an overloaded host causes it too.
var errTimeout = errors.New("the test timed out")

// failedTest matches the name of a failed test.
var failedTest = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)

func (b *binary) run(ctx context.Context, name string, limit time.Duration, env string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit+10*time.Second)
	defer cancel()
	cmd := b.command(ctx, "-test.failfast", "-test.timeout="+limit.String(), "-test.run=^"+name+"$")
	cmd.Env = append(cmd.Env, env)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return "", nil
	case !errors.As(err, &exit):
		return "", fmt.Errorf("%s could not run: %w", b.path, err)
	case errors.Is(ctx.Err(), context.Canceled):
		return "", ctx.Err()
	}
	if found := failedTest.FindSubmatch(out); found != nil {
		return string(found[1]), nil
	}
	if ctx.Err() != nil || bytes.Contains(out, []byte("panic: test timed out")) {
		return "", errTimeout
	}
	return name + " (a panic)", nil
}
