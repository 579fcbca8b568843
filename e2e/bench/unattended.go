package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	redfleetSetup = "redfleet"
	plainSetup    = "plain"
	// confinedVariable is set for the copy of the benchmark that plays one event on one setup.
	confinedVariable = "REDFLEET_BENCH_CONFINED"
	// startInterval separates the runs, so that one cluster's start does not take the CPU from another's failover.
	startInterval = 4 * time.Second
)

// unattendedBench plays failures on clusters that get no help from an operator.
type unattendedBench struct {
	binary, network, logs string
	// limit bounds each wait for a cluster to recover.
	limit time.Duration
}

func benchUnattended(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	var b unattendedBench
	flags.DurationVar(&b.limit, "limit", 90*time.Second, "how long to wait for each recovery")
	flags.StringVar(&b.network, "net", "127.0.0", "first three octets of the loopback addresses")
	flags.StringVar(&b.logs, "logs", "dist/unattended", "directory for the logs of each run")
	eventList := flags.String("events", "", "comma-separated events (default all)")
	setupList := flags.String("setups", "", "comma-separated setups (default all)")
	parallel := flags.Int("parallel", 12, "number of clusters that run at the same time")
	if err := flags.Parse(args); err != nil {
		return err
	}
	events, eventErr := selectNamed("event", *eventList, unattendedEvents())
	setups, setupErr := selectNamed("setup", *setupList, []string{redfleetSetup, plainSetup})
	if err := errors.Join(eventErr, setupErr); err != nil {
		return err
	}
	b.binary = *binary
	switch {
	case os.Geteuid() != 0:
		return errors.New("this benchmark needs root for namespaces and loop devices; run it again with sudo -E")
	case os.Getenv(confinedVariable) != "":
		logging.Disable() // go-redis logs each failed connection
		return withoutConsul(b.binary, func(m *machine) error { return b.play(ctx, m, events[0], setups[0]) })
	}
	return b.runAll(ctx, events, setups, max(1, *parallel))
}

// runAll prints a line for each event and setup. It fails if a run could not be played, or redfleet missed a goal.
func (b unattendedBench) runAll(ctx context.Context, events []unattendedEvent, setups []string, parallel int) error {
	var running errgroup.Group
	running.SetLimit(parallel)
	lines, failures := make([]string, len(events)*len(setups)), make([]error, len(events)*len(setups))
	for i := range lines {
		running.Go(func() error {
			lines[i], failures[i] = b.runConfined(ctx, events[i/len(setups)], setups[i%len(setups)])
			return nil
		})
		_ = ctxtime.Sleep(ctx, startInterval) // after an interrupt, the remaining runs fail immediately
	}
	_ = running.Wait() // the errors are in failures
	fmt.Print(strings.Join(lines, ""))
	if setups[0] == redfleetSetup {
		ok := strings.Count(strings.Join(lines, ""), " setup="+redfleetSetup+" ok=yes ")
		fmt.Printf("unattended events=%d ok=%d\n", len(events), ok)
		if ok < len(events) {
			failures = append(failures, fmt.Errorf("%d of %d goals were met; see %s", ok, len(events), b.logs))
		}
	}
	return errors.Join(failures...)
}

// runConfined plays one event in its own network, mount and PID namespaces, and returns its line. However the run
// ends, the kernel then removes its processes, packet filters, mounts and loop devices.
func (b unattendedBench) runConfined(ctx context.Context, event unattendedEvent, setup string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	temp, err := os.MkdirTemp("", "rf-")
	if err != nil {
		return "", err
	}
	defer os.Remove(temp)
	// The mount is shared so that unmounting a disk reaches the nodes' namespaces. The shell stays to reap orphans.
	const script = `ip link set lo up && mount -t tmpfs --make-shared unattended "$TMPDIR" && "$@"; exit $?`
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--propagation", "private", "--pid", "--kill-child",
		"--mount-proc", "sh", "-c", script, "sh", self, "unattended", "--events", event.name, "--setups", setup,
		"--redfleet", b.binary, "--net", b.network, "--limit", b.limit.String(), "--logs", b.logs)
	var line bytes.Buffer
	cmd.Env = append(os.Environ(), confinedVariable+"=1", "TMPDIR="+temp)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &line, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig is tied to the thread
	defer runtime.UnlockOSThread()
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s could not be played on the %s setup: %w", event, setup, err)
	}
	return line.String(), nil
}

// play creates a cluster, plays the event and prints the result. A missed goal is a result, not an error.
func (b unattendedBench) play(ctx context.Context, m *machine, event unattendedEvent, setup string) (err error) {
	m.net = b.network
	r := &unattendedRun{name: event.name + "-" + setup, limit: b.limit}
	logs, err := filepath.Abs(filepath.Join(b.logs, r.name))
	if err != nil {
		return err
	}
	if r.hosts, err = newHosts(ctx, m, logs); err != nil {
		return err
	}
	r.setup = &plainCluster{hosts: r.hosts}
	if setup == redfleetSetup {
		r.setup = &managedCluster{hosts: r.hosts}
	}
	defer func() { err = errors.Join(err, r.hosts.close()) }()
	if err := r.prepare(ctx, event); err != nil {
		return err
	}
	if err := event.play(r, ctx); err != nil {
		return err
	}
	ok := "yes"
	if len(r.missed) > 0 {
		ok = "no"
	}
	fmt.Printf("unattended event=%s setup=%s ok=%s outage_s=%.2f redundant_after_s=%.1f lost=%d lost_s=%.2f writes=%d\n",
		event, setup, ok, r.outage, r.redundantAfter, r.lost, r.lostSpan.Seconds(), r.acknowledged)
	return ctx.Err()
}
