// Suite runs the tests of one suite once each. It fails if a test fails, is skipped or does not run, or if the suite
// is empty. It removes the processes and temporary files that tests leave behind.
//
//	suite [flags] [PACKAGE...]
//
// A test belongs to the suite that the first build tag of its file names. A line such as //suite:ci in its doc
// comment also puts it into a subset, which -marked selects.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Stdout, os.Args[1:])
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, args []string) error {
	var s selection
	flags := flag.NewFlagSet("suite", flag.ExitOnError)
	flags.StringVar(&s.tag, "tag", "", "the suite's build `tag`: integration, long, e2e, sim or cuts; none for make test")
	flags.StringVar(&s.mark, "marked", "", "only tests with this `mark`: ci, engines or kubernetes")
	flags.StringVar(&s.run, "run", "", "only tests that match this `pattern`, as for go test")
	flags.StringVar(&s.skip, "skip", "", "leave out top-level tests that match this `pattern`")
	list := flags.Bool("packages", false, "print the packages and run nothing")
	verbose := flags.Bool("v", false, "print what the tests log")
	race := flags.Bool("race", false, "use the race detector")
	parallel := flags.String("parallel", "4", "the `number` of parallel tests in a package")
	timeout := flags.String("timeout", "15m", "the `limit` for each package")
	share := flags.String("share", "1/1", "with `N/M`, only every Mth test of each package, beginning with the Nth")
	if err := flags.Parse(args); err != nil {
		return err
	}
	tests, err := s.find(flags.Args())
	if err == nil {
		err = keepShare(tests, *share)
	}
	if err != nil {
		return err
	}
	dirs := slices.Sorted(maps.Keys(tests))
	if *list {
		fmt.Fprintln(out, strings.Join(dirs, "\n"))
		return nil
	}
	module, err := exec.CommandContext(ctx, "go", "list", "-m").Output()
	if err != nil {
		return fmt.Errorf("go list -m: %w", err)
	}
	r := newReport(out, strings.TrimSpace(string(module)), tests)
	r.verbose, r.progress = *verbose, s.tag != ""
	common := []string{"test", "-json", "-count=1", "-vet=off", fmt.Sprint("-race=", *race), "-tags=" + s.tag, "-parallel=" + *parallel, "-timeout=" + *timeout}
	if s == (selection{skip: s.skip}) && *share == "1/1" {
		goTest(ctx, r, slices.Concat(common, []string{"-skip=" + s.skip}, dirs))
		return r.finish()
	}
	// One package at a time, so that neither other fleets nor the compiler starve a test of CPU.
	for _, dir := range dirs {
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		goTest(ctx, r, slices.Concat(common, []string{"-run=" + s.pattern(tests[dir]), dir}))
	}
	return r.finish()
}

// keepShare removes the tests that belong to other shares.
func keepShare(tests map[string][]string, share string) error {
	var first, step int
	if _, err := fmt.Sscanf(share, "%d/%d", &first, &step); err != nil || first < 1 || first > step {
		return fmt.Errorf("-share is %q; want a value such as 2/3", share)
	}
	for dir, names := range tests {
		delete(tests, dir)
		for i := first - 1; i < len(names); i += step {
			tests[dir] = append(tests[dir], names[i])
		}
	}
	return nil
}

// goTest runs the go command to its end. Ctrl-C reaches the tests directly, and they need time to clean up.
func goTest(ctx context.Context, r *report, args []string) {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "go", args...)
	events, output, err := os.Pipe()
	if err == nil {
		cmd.Stdout, cmd.Stderr = output, os.Stderr
		ended := make(chan error)
		go func() { ended <- errors.Join(runConfined(cmd), output.Close()) }()
		err = errors.Join(r.read(events), events.Close(), <-ended)
	}
	if err != nil && len(r.problems) == 0 {
		r.problems = append(r.problems, "go test: "+err.Error())
	}
}
