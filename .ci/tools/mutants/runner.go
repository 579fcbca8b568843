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
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

// runner builds each test binary on first use and runs it for each mutant.
type runner struct {
	root, temp, overlay string
	mu                  sync.Mutex
	shelf               map[string]func() (built, error)
	hints               hints
}

// outcome is the result of testing a mutant.
type outcome struct {
	*mutant
	// depth and test identify the test that caught the mutant, if any.
	depth, test string
	// equivalent is the reason why no test can detect the mutant.
	equivalent string
	timedOut   bool
}

// built is a test binary and its run time without a mutant.
type built struct {
	binary string
	took   time.Duration
	// args prevent the binary from writing failure files into the source tree.
	args []string
}

// limit returns the timeout of one run.
func (b built) limit() time.Duration { return 5*time.Second + 5*b.took }

func (r *runner) all(ctx context.Context, mutants []*mutant, equivalent equivalents) ([]outcome, error) {
	outcomes := make([]outcome, len(mutants))
	jobs := make(chan int)
	errs := make(chan error, runtime.NumCPU())
	var wg sync.WaitGroup
	for range runtime.NumCPU() {
		wg.Go(func() {
			for i := range jobs {
				var err error
				outcomes[i] = outcome{mutant: mutants[i], equivalent: equivalent[mutants[i].name]}
				if outcomes[i].equivalent == "" {
					outcomes[i], err = r.one(ctx, mutants[i])
				}
				if err != nil {
					select {
					case errs <- err:
					default:
					}
				}
			}
		})
	}
	for i := range mutants {
		jobs <- i
	}
	close(jobs)
	wg.Wait()
	select {
	case err := <-errs:
		return nil, err
	default:
		return outcomes, ctx.Err()
	}
}

// binary returns the test binary for d, building it on first use.
func (r *runner) binary(ctx context.Context, d depth) (built, error) {
	r.mu.Lock()
	if r.shelf == nil {
		r.shelf = map[string]func() (built, error){}
	}
	get, ok := r.shelf[d.key()]
	if !ok {
		to := filepath.Join(r.temp, fmt.Sprintf("%d.test", len(r.shelf)))
		get = sync.OnceValues(func() (built, error) { return r.build(ctx, d, to) })
		r.shelf[d.key()] = get
	}
	r.mu.Unlock()
	return get()
}

// build compiles a test binary and checks that it passes without a mutant. Otherwise every mutant
// would count as caught.
func (r *runner) build(ctx context.Context, d depth, to string) (built, error) {
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-tags=integration", "-overlay", r.overlay, "-o", to, "./"+d.dir)
	cmd.Dir = r.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return built{}, fmt.Errorf("building the mutants of %s: %w\n%s", d.dir, err, out)
	}
	b := built{binary: to, took: time.Minute}
	if exec.CommandContext(ctx, to, "-rapid.nofailfile", "-test.list=^$").Run() == nil {
		b.args = []string{"-rapid.nofailfile"}
	}
	began := time.Now()
	if test, err := r.run(ctx, b, d, 0); err != nil || test != "" {
		return built{}, errors.Join(err, fmt.Errorf("without any mutant %s fails in %s", test, d.dir))
	}
	b.took = time.Since(began)
	return b, nil
}

// errTimeout does not count as a catch, because an overloaded host causes it too.
var errTimeout = errors.New("the tests timed out")

func (r *runner) one(ctx context.Context, m *mutant) (outcome, error) {
	missed := outcome{mutant: m}
	for _, d := range m.target.depths {
		b, err := r.binary(ctx, d)
		if err != nil {
			return outcome{mutant: m}, err
		}
		test, err := r.likelyFirst(ctx, b, d, m)
		if errors.Is(err, errTimeout) {
			missed.timedOut = true
		} else if err != nil {
			return outcome{mutant: m}, err
		}
		if test != "" {
			return outcome{mutant: m, depth: d.name, test: d.dir + " " + test}, nil
		}
	}
	return missed, nil
}

// likelyFirst runs the tests that caught recent mutants in m's file, then all tests.
func (r *runner) likelyFirst(ctx context.Context, b built, d depth, m *mutant) (string, error) {
	for _, likely := range r.hints.of(d, m) {
		one := d
		one.run = "^" + likely + "$"
		if test, err := r.run(ctx, b, one, m.number); err != nil || test != "" {
			r.hints.note(d, m, likely)
			return test, err
		}
	}
	test, err := r.run(ctx, b, d, m.number)
	top, _, _ := strings.Cut(test, "/")
	if err != nil || !strings.HasPrefix(top, "Test") || d.run != "" {
		return test, err
	}
	// A test that fails alone, without any mutant, would catch everything.
	d.run = "^" + top + "$"
	if alone, err := r.run(ctx, b, d, 0); err != nil || alone != "" {
		return test, err
	}
	r.hints.note(d, m, top)
	return test, nil
}

// failedTest matches the name of a failed test.
var failedTest = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)

// run returns the first test that fails with the given mutant enabled, or "".
func (r *runner) run(ctx context.Context, b built, d depth, number int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit()+10*time.Second)
	defer cancel()
	args := []string{"-test.failfast", "-test.timeout=" + b.limit().String(), "-test.run=" + d.run}
	args = append(append(args, b.args...), d.args...)
	cmd := exec.CommandContext(ctx, b.binary, args...)
	cmd.Dir = filepath.Join(r.root, d.dir)
	// Set TMPDIR so that directories left by a panic or hang are removed with r.temp.
	cmd.Env = append(os.Environ(), "MUTANT="+strconv.Itoa(number), "TMPDIR="+r.temp)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return "", nil
	case !errors.As(err, &exit):
		return "", fmt.Errorf("%s could not run: %w", b.binary, err)
	case ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "", ctx.Err()
	}
	if found := failedTest.FindSubmatch(out.Bytes()); found != nil {
		return string(found[1]), nil
	}
	if ctx.Err() != nil || bytes.Contains(out.Bytes(), []byte("panic: test timed out")) {
		return "", errTimeout
	}
	return "(a panic)", nil
}
