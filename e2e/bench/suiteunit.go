package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// suiteSilence is the suite's inactivity timeout, in seconds.
const suiteSilence = 20

// suiteUnit is one file of Redis's suite, which is in dir.
type suiteUnit struct {
	m         *machine
	dir, name string
	exceptions
}

// compare returns in differ the tests that pass directly but not through a proxy.
func (u suiteUnit) compare(ctx context.Context) (direct, proxied outcome, differ []string, err error) {
	if direct, err = u.run(ctx, false); err != nil {
		return direct, proxied, nil, err
	}
	proxied, err = u.run(ctx, true)
	return direct, proxied, direct.lostIn(proxied), err
}

// run runs the unit against a new server, and a new proxy if proxied. A hung test aborts the unit,
// which is then rerun without it.
func (u suiteUnit) run(ctx context.Context, proxied bool) (o outcome, err error) {
	var skip, hung []string
	if proxied {
		skip = u.notRun
	}
	for {
		err = u.m.withStandalone(ctx, func(s *standalone) error {
			run := func(e *endpoint) error {
				out, err := u.tcl(ctx, e.addr, s.password, slices.Concat(skip, hung))
				o = readOutcome(out)
				return err
			}
			if proxied {
				return s.withProxy(ctx, run)
			}
			return run(s.server)
		})
		if err != nil {
			return o, err
		}
		if o.hung == "" || slices.Contains(hung, o.hung) {
			break
		}
		progress("%s: %q hangs; running again without it", u.name, o.hung)
		hung = append(hung, o.hung)
	}
	for _, test := range hung {
		o.failed[test] = "it hangs"
	}
	return o, nil
}

// tcl runs the unit and returns its output. Failing tests are not an error.
func (u suiteUnit) tcl(ctx context.Context, addr fleet.Addr, password string, skip []string) (string, error) {
	port := strconv.Itoa(addr.Port)
	args := []string{"tests/test_helper.tcl", "--host", addr.Host, "--port", port, "--single", u.name, "--durable", "--no-latency",
		"--timeout", strconv.Itoa(suiteSilence),
		// A proxy refuses SYNC and does not route to a demoted server. RESET logs a connection out.
		"--tags", "-needs:repl -needs:reset",
		// These take minutes and test only server internals.
		"--tags", "-slow", "--skiptest", "/(?i)fuzz|stress|#4906|MIGRATE cached",
		// This test changes the port of a server that is not on 127.0.0.1.
		"--skiptest", "CONFIG SET rollback on apply error",
	}
	for _, test := range skip {
		args = append(args, "--skiptest", test)
	}
	cmd := exec.CommandContext(ctx, "tclsh", args...)
	cmd.Dir, cmd.Env = u.dir, append(os.Environ(), "TERM=dumb", "SUITE_PORT="+port, "SUITE_PASSWORD="+password)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) || errors.Is(err, exec.ErrWaitDelay) {
		err = ctx.Err()
	}
	return string(out), errors.Join(err, killAllUnder(u.dir))
}
