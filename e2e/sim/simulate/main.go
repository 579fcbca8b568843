// Simulate runs the simulation (e2e/sim) with one process per core and prints the results:
//
//	go run ./e2e/sim/simulate --seeds 10000
//	go run ./e2e/sim/simulate --topology cluster  the cluster seeds
//	go run ./e2e/sim/simulate --topology overlap  every operation against every interruption
//	go run ./e2e/sim/simulate --seed 123          one seed, with a full trace
//	go run ./e2e/sim/simulate --schedule file     a schedule that a failing seed printed
//	go run ./e2e/sim/simulate --bugs --seeds 2000 check that each planted bug is found
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/sim"
	"github.com/redfleet/redfleet/e2e/sim/bugs"
	"github.com/redfleet/redfleet/internal/fleet"
)

const pkg = "./e2e/sim"

func main() {
	seeds := flag.Int("seeds", 300, "number of seeds to run")
	first := flag.Uint64("first", 1, "first seed")
	known := flag.String("known", "", "known failing seeds, such as 1,2; they are reported but do not fail the run")
	seed := flag.Uint64("seed", 0, "run only this seed and print its trace")
	schedule := flag.String("schedule", "", "replay this schedule file and print its trace")
	withBugs := flag.Bool("bugs", false, "check that the simulation detects each deliberate bug")
	only := flag.String("only", "", "with --bugs: only bugs whose name contains this text")
	topology := flag.String("topology", string(fleet.Sentinel), "sentinel, cluster, synchronous, proxies, store or overlap; each has its own seeds")
	cells := flag.String("cells", "", "with --topology overlap: only the cells that match this regular expression")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	topologies := []string{
		string(fleet.Sentinel), string(fleet.Cluster), sim.InSynchronous, bugs.InProxies, sim.InStore, overlapTable,
	}
	var err error
	switch {
	case !slices.Contains(topologies, *topology):
		err = fmt.Errorf("topology %q is not simulated; use sentinel, cluster, synchronous, proxies, store or overlap", *topology)
	case *seed != 0 || *schedule != "":
		err = replay(*topology, *seed, *schedule)
	case *topology == overlapTable:
		err = overlap(ctx, *cells)
	case *withBugs:
		err = findBugs(ctx, *only, *first, *seeds)
	default:
		err = many(ctx, *topology, *first, *seeds, strings.Split(*known, ","))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func replay(topology string, seed uint64, schedule string) error {
	args := []string{"test", pkg, "-count=1", "-run=^TestOne$", "-v", "-args", "-sim.topology=" + topology, fmt.Sprintf("-sim.seed=%d", seed)}
	if schedule != "" {
		abs, err := filepath.Abs(schedule)
		if err != nil {
			return err
		}
		args = append(args, "-sim.schedule="+abs)
	}
	cmd := exec.Command("go", args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = os.Stdout, os.Stderr, repeatableEnv()
	return cmd.Run()
}

// build compiles the test binary with an optional overlay.
func build(dir, overlay string) (string, error) {
	program := filepath.Join(dir, "sim.test")
	args := []string{"test", "-c", "-vet=off", "-o", program}
	if overlay != "" {
		args = append(args, "-overlay="+overlay)
	}
	out, err := exec.Command("go", append(args, pkg)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build the simulation: %w\n%s", err, out)
	}
	return program, nil
}

// total accumulates the results of all seeds.
type total struct {
	seeds, steps int
	bad          []sim.SeedReport
	unlike       []sim.SeedReport
	cover        *sim.Coverage
	losses       sim.LossRates
}

// search selects the seeds to run.
type search struct {
	topology string
	first    uint64
	seeds    int
	// with selects the seeds that schedule a fault with this name prefix.
	with string
	// bug is the name of the planted bug to activate.
	bug string
	// each, if set, is called after each seed with the running total.
	each func(t *total, r sim.SeedReport)
	// enough, if set, reports whether a failing seed ends the search.
	enough func(sim.SeedReport) bool
}

// runSeeds distributes seeds over GOMAXPROCS processes. It returns partial results if ctx is done
// or s.enough ends the search.
func runSeeds(ctx context.Context, program string, s search) (total, error) {
	t := total{cover: sim.NewCoverage()}
	runs, err := os.MkdirTemp(sim.TempRoot(), "redfleet-sim-") // killed workers leave their files here
	if err != nil {
		return t, err
	}
	defer os.RemoveAll(runs)
	var mu sync.Mutex
	var group sync.WaitGroup
	var failed error
	workers := min(runtime.GOMAXPROCS(0), s.seeds)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for worker := range workers {
		group.Go(func() {
			err := work(ctx, program, runs, s, worker, workers, func(r sim.SeedReport) {
				mu.Lock()
				defer mu.Unlock()
				t.seeds++
				t.steps += r.Steps
				t.cover.Add(r.Coverage)
				t.losses.Add(r.Coverage)
				if r.Unlike != "" {
					t.unlike = append(t.unlike, r)
				}
				if s.each != nil {
					s.each(&t, r)
				}
				if len(r.Violations) == 0 || s.enough != nil && (ctx.Err() != nil || !s.enough(r)) {
					return
				}
				t.bad = append(t.bad, r)
				if s.enough != nil {
					stop()
				}
			})
			if err != nil {
				mu.Lock()
				failed = err
				mu.Unlock()
			}
		})
	}
	group.Wait()
	return t, failed
}

// work runs one worker's share of the seeds in a process that prints one JSON line per seed.
func work(ctx context.Context, program, runs string, s search, worker, workers int, each func(sim.SeedReport)) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	cmd := exec.CommandContext(ctx, program, "-test.run=^TestWorker$", "-test.timeout=0", "-sim.dir="+runs, fmt.Sprintf("-sim.first=%d", s.first+uint64(worker)),
		fmt.Sprintf("-sim.every=%d", workers), fmt.Sprintf("-sim.seeds=%d", (s.seeds-worker+workers-1)/workers), "-sim.with="+s.with, "-sim.topology="+s.topology)
	if s.enough != nil || s.topology == overlapTable {
		cmd.Args = append(cmd.Args, "-sim.no-shrink")
	} else {
		cmd.Args = append(cmd.Args, "-sim.repeat=1")
	}
	cmd.Env = append(repeatableEnv(), bugs.Variable+"="+s.bug)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines, failed := bufio.NewScanner(out), false
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		text, ok := strings.CutPrefix(lines.Text(), sim.ReportPrefix)
		if !ok {
			continue
		}
		r := sim.SeedReport{}
		if err := json.Unmarshal([]byte(text), &r); err != nil && ctx.Err() == nil {
			end() // or the worker blocks on the pipe
			return errors.Join(err, cmd.Wait())
		} else if err == nil { // a killed worker can leave a partial line
			failed = failed || r.Failed()
			each(r)
		}
	}
	err = errors.Join(lines.Err(), cmd.Wait())
	if ctx.Err() != nil || failed && cmd.ProcessState.ExitCode() == 1 { // the caller reports both
		return nil
	}
	return err
}

// progressEvery is the number of seeds between progress lines.
const progressEvery = 1000

// many runs seeds and prints the results, even if interrupted.
func many(ctx context.Context, topology string, first uint64, seeds int, known []string) error {
	dir, err := os.MkdirTemp("", "redfleet-sim-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err := build(dir, "")
	if err != nil {
		return err
	}
	began := time.Now()
	t, err := runSeeds(ctx, program, search{topology: topology, first: first, seeds: seeds, each: func(t *total, r sim.SeedReport) {
		if printFailure(r); t.seeds%progressEvery == 0 {
			fmt.Printf("%d of %d seeds after %s\n", t.seeds, seeds, time.Since(began).Round(time.Second))
		}
	}})
	if err == nil && ctx.Err() == nil {
		err = t.completeCoverage(ctx, program, topology, first, seeds)
	}
	if err != nil {
		return err
	}
	fmt.Printf("%s%s\n", t.cover, t.losses)
	for _, r := range t.unlike {
		fmt.Printf("\nseed %d ran differently the second time:\n%s", r.Seed, r.Unlike)
	}
	fmt.Printf("sim seeds=%d steps=%d violations=%d", t.seeds, t.steps, len(t.bad))
	if topology == sim.InSynchronous {
		fmt.Printf(" lost=%d", t.cover.Undone)
	}
	fmt.Printf(" seeds_per_s=%.1f\n", float64(t.seeds)/time.Since(began).Seconds())
	return t.failures(topology, seeds, known)
}

func printFailure(r sim.SeedReport) {
	if len(r.Violations) > 0 {
		fmt.Printf("\nseed %d failed:\n  %s\nminimized schedule; replay it with make sim SCHEDULE=file:\n%s",
			r.Seed, strings.Join(r.Violations, "\n  "), r.Schedule)
	}
}

// extraSeeds is how many more seeds may run to cover what the requested ones have missed.
const extraSeeds = 900

// completeCoverage runs the following seeds until nothing is missing. Any change to the product shifts the timing of all
// seeds, so a fixed range misses an uncommon case now and then.
func (t *total) completeCoverage(ctx context.Context, program, topology string, first uint64, seeds int) error {
	missing := t.missing(topology, seeds)
	if len(missing) == 0 {
		return nil
	}
	fmt.Printf("running up to %d more seeds to cover: %s\n", extraSeeds, strings.Join(missing, "; "))
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s := search{topology: topology, first: first + uint64(seeds), seeds: extraSeeds}
	s.each = func(_ *total, r sim.SeedReport) {
		printFailure(r)
		if t.cover.Add(r.Coverage); len(t.missing(topology, seeds)) == 0 {
			stop()
		}
	}
	more, err := runSeeds(ctx, program, s)
	t.seeds, t.steps = t.seeds+more.seeds, t.steps+more.steps
	t.bad, t.unlike = append(t.bad, more.bad...), append(t.unlike, more.unlike...)
	return err
}

// missing returns what a run of that many seeds must cover, but has not.
func (t *total) missing(topology string, seeds int) []string {
	switch topology {
	case string(fleet.Sentinel):
		return t.cover.Missing(seeds)
	case string(fleet.Cluster):
		return t.cover.MissingInClusters(seeds)
	case sim.InSynchronous:
		return t.cover.MissingInSynchronous(seeds)
	}
	return nil // the other schedules use few fault kinds
}

// failures returns all failures of the run, except violations by the known seeds.
func (t *total) failures(topology string, seeds int, known []string) error {
	var errs []error
	if t.seeds < seeds {
		errs = append(errs, fmt.Errorf("only %d of %d seeds were run", t.seeds, seeds))
	}
	bad := slices.DeleteFunc(slices.Clone(t.bad), func(r sim.SeedReport) bool { return slices.Contains(known, strconv.FormatUint(r.Seed, 10)) })
	if len(bad) > 0 {
		errs = append(errs, fmt.Errorf("%d of %d seeds failed", len(bad), t.seeds))
	}
	if len(t.unlike) > 0 {
		errs = append(errs, fmt.Errorf("%d seeds were not reproducible, so a failing seed may not fail again", len(t.unlike)))
	}
	for _, excess := range t.losses.Exceeding(sim.RecordedLossRates(topology)) {
		errs = append(errs, fmt.Errorf("a class of lost writes has grown: %s", excess))
	}
	if missing := t.missing(topology, seeds); len(missing) > 0 {
		errs = append(errs, fmt.Errorf("not covered by %d seeds: %s", t.seeds, strings.Join(missing, "; ")))
	}
	return errors.Join(errs...)
}

// findBugs activates each bug in turn and searches for a seed that fails with it and passes without
// it.
func findBugs(ctx context.Context, only string, first uint64, seeds int) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "redfleet-sim-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := bugs.Overlay(root, dir, bugs.All())
	if err != nil {
		return err
	}
	program, err := build(dir, overlay)
	if err != nil {
		return err
	}
	found, all := 0, slices.DeleteFunc(bugs.All(), func(b bugs.Bug) bool { return !strings.Contains(b.Name, only) })
	for _, b := range all {
		began := time.Now()
		r, tried, err := findBug(ctx, b, program, first, seeds)
		took := time.Since(began).Round(time.Second)
		switch {
		case ctx.Err() != nil:
			fmt.Printf("ended after %d runs, %v: %s (%s)\n", tried, took, b.Name, b.Breaks)
			return ctx.Err()
		case err != nil:
			return err
		case r == nil:
			fmt.Printf("not found up to seed %d, %d runs, %v: %s (%s)\n", first+uint64(seeds)-1, tried, took, b.Name, b.Breaks)
			continue
		}
		found++
		fmt.Printf("found at seed %d, %d runs, %v: %s: %s\n", r.Seed, tried, took, b.Name, r.Violations[0])
	}
	fmt.Printf("sim-bugs planted=%d found=%d seeds=%d\n", len(all), found, seeds)
	if found < len(all) {
		return fmt.Errorf("%d of %d bugs were not found", len(all)-found, len(all))
	}
	return nil
}

func findBug(ctx context.Context, b bugs.Bug, program string, first uint64, seeds int) (*sim.SeedReport, int, error) {
	var errs error
	topology, with := string(fleet.Sentinel), b.With
	if with == bugs.InCluster || with == bugs.InProxies || with == bugs.InSynchronous {
		topology, with = with, ""
	}
	passesWithout := func(r sim.SeedReport) bool {
		again := search{topology: topology, first: r.Seed, seeds: 1, enough: func(sim.SeedReport) bool { return true }}
		without, err := runSeeds(ctx, program, again)
		errs = errors.Join(errs, err)
		return err == nil && without.seeds > 0 && len(without.bad) == 0
	}
	t, err := runSeeds(ctx, program, search{topology: topology, first: first, seeds: seeds, with: with, bug: b.Name, enough: passesWithout})
	if err = errors.Join(errs, err); err != nil || len(t.bad) == 0 {
		return nil, t.seeds, err
	}
	return &t.bad[0], t.seeds, nil
}

// repeatableEnv returns an environment in which goroutines switch at the same points in every run: one core and no
// asynchronous preemption.
func repeatableEnv() []string {
	return append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1")
}
