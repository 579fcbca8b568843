// Mutants runs mutation tests on the product's safety checks. A mutant is one small change
// generated from the source: a negated condition, a moved bound, an unfenced write or a swapped
// order.
//
// All mutants are compiled into the test binaries, and each run enables one by its number, so a
// mutant needs no build of its own. Each test first runs alone without a mutant, which shows the
// mutants that it reaches and how long it takes.
//
//	mutants                  test every mutant at each depth until a test fails
//	mutants -share 3/10      test the third tenth of the mutants
//	mutants -set master      test the packages that decide who is master; -set rest tests the others
//	mutants -sample 500      test 500 random mutants, which -seed selects
//	mutants -only TEXT       test the mutants whose name contains TEXT
//	mutants -among FILE      test the mutants listed in FILE, in -list format
//	mutants -list            print the names without testing
//	mutants -depth sim       show what the tests of one depth catch
//
// The run fails if a mutant survives, unless .ci/tools/mutants/equivalent.txt explains why no test can detect
// it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	var o options
	flag.StringVar(&o.root, "root", ".", "the module's root `directory`")
	flag.StringVar(&o.share, "share", "1/1", "which `part` of the mutants to run, such as 3/10")
	flag.StringVar(&o.set, "set", "all", "the `set` of packages: all, master or rest")
	flag.IntVar(&o.sample, "sample", 0, "only this `number` of random mutants; 0 for all")
	flag.Uint64Var(&o.seed, "seed", 1, "the `seed` of the sample")
	flag.StringVar(&o.only, "only", "", "only mutants whose name contains this `text`")
	flag.StringVar(&o.among, "among", "", "only mutants whose names this `file` lists, as -list prints them")
	flag.StringVar(&o.report, "report", "", "write the test and depth that caught each mutant to this `file`")
	flag.StringVar(&o.depth, "depth", "", "only the tests of this `depth`: unit, near or sim")
	flag.BoolVar(&o.list, "list", false, "print the mutants' names and run nothing")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// options holds the command-line flags.
type options struct {
	root, report string
	// These select mutants and tests.
	set, share, only, among, depth string
	sample                         int
	seed                           uint64
	list                           bool
}

func run(ctx context.Context, o options) error {
	root, err := filepath.Abs(o.root)
	if err != nil {
		return err
	}
	return runTargets(ctx, os.Stdout, o, root, targets())
}

// runTargets lists or tests the mutants of the given targets.
func runTargets(ctx context.Context, w io.Writer, o options, root string, all []target) error {
	all, err := atDepth(all, o.depth)
	if err != nil {
		return err
	}
	mutants, files, err := generate(root, all)
	if err != nil {
		return err
	}
	equivalent, err := readEquivalent(filepath.Join(root, ".ci", "tools", "mutants", "equivalent.txt"))
	if err != nil {
		return err
	}
	if err := equivalent.exist(mutants); err != nil {
		return err
	}
	chosen, err := inSet(mutants, o.set)
	if err != nil {
		return err
	}
	if chosen, err = choose(sample(chosen, o.sample, o.seed), o.share, o.only); err != nil {
		return err
	}
	if o.among != "" {
		if chosen, err = among(chosen, mutants, o.among); err != nil {
			return err
		}
	}
	if o.list {
		for _, m := range chosen {
			fmt.Fprintln(w, m.name)
		}
		return nil
	}
	temp, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	overlay, err := writeOverlay(temp, root, inPackagesOf(chosen, files))
	if err != nil {
		return err
	}
	r := &runner{root: root, temp: temp, overlay: overlay}
	outcomes, err := r.testAll(ctx, chosen, equivalent)
	if err != nil {
		return err
	}
	if err := writeReport(o.report, outcomes); err != nil {
		return err
	}
	if err := summary(w, outcomes); o.depth == "" {
		return err
	}
	return nil // another depth may catch what this one missed
}

var errMissed = errors.New("a mutant was missed: a test is missing, or the guard does nothing")
