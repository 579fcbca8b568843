package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"
)

// runner builds each test binary on first use and runs it for each mutant.
type runner struct {
	root, temp, overlay string
	mu                  sync.Mutex
	binaries            map[string]func() (*binary, error)
	history             history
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

// progressEvery is the number of mutants between two progress lines.
const progressEvery = 200

// testAll tests the mutants on all cores, and prints its progress to stderr.
func (r *runner) testAll(ctx context.Context, mutants []*mutant, equivalent equivalents) ([]outcome, error) {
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
					outcomes[i], err = r.test(ctx, mutants[i])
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
	began := time.Now()
	for i := range mutants {
		jobs <- i
		if n := i + 1; n%progressEvery == 0 {
			fmt.Fprintf(os.Stderr, "mutant %d of %d after %s\n", n, len(mutants), time.Since(began).Round(time.Second))
		}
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
func (r *runner) binary(ctx context.Context, d depth) (*binary, error) {
	r.mu.Lock()
	if r.binaries == nil {
		r.binaries = map[string]func() (*binary, error){}
	}
	get, ok := r.binaries[d.key()]
	if !ok {
		path := filepath.Join(r.temp, fmt.Sprintf("%d.test", len(r.binaries)))
		get = sync.OnceValues(func() (*binary, error) { return r.build(ctx, d, path) })
		r.binaries[d.key()] = get
	}
	r.mu.Unlock()
	return get()
}

// maxTimeouts limits the timeouts of one mutant at one depth, because an endless loop would time
// out in every test that reaches it. Unit tests are short enough to try them all.
const maxTimeouts = 2

// test runs one test at a time until one catches m. The tests that reach m come first, at every
// depth. The others follow, because a test with random inputs or timers may reach it this time.
func (r *runner) test(ctx context.Context, m *mutant) (outcome, error) {
	o := outcome{mutant: m}
	timeouts := make([]int, len(m.target.depths))
	for _, reaching := range []bool{true, false} {
		for i, d := range m.target.depths {
			b, err := r.binary(ctx, d)
			if err != nil {
				return o, err
			}
			for _, t := range r.history.order(b.tests, m, reaching) {
				if timeouts[i] == maxTimeouts && d.name != "unit" {
					break
				}
				switch failure, err := b.try(ctx, t, m); {
				case errors.Is(err, errTimeout):
					timeouts[i]++
					o.timedOut = true
				case err != nil:
					return o, err
				case failure != "":
					r.history.record(t, m)
					return outcome{mutant: m, depth: d.name, test: d.dir + " " + failure}, nil
				}
			}
		}
	}
	return o, nil
}
