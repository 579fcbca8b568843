package machinetest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Run runs a command on n and returns its standard output. It fails the test if the command fails.
func Run(ctx context.Context, t testing.TB, n *machine.Node, argv ...string) string {
	t.Helper()
	out, err := Output(ctx, n, argv...)
	errtest.Must(t, err)
	return out
}

// Shell runs a script like Run, and trims the output.
func Shell(ctx context.Context, t testing.TB, n *machine.Node, script string) string {
	t.Helper()
	return strings.TrimSpace(Run(ctx, t, n, "sh", "-ec", script))
}

// BootJournal returns the messages of a unit since the node booted.
func BootJournal(ctx context.Context, t testing.TB, n *machine.Node, unit string) string {
	t.Helper()
	return Run(ctx, t, n, "journalctl", "--no-pager", "--quiet", "--boot", "--output=cat", "--unit="+unit)
}

// Systemctl returns the trimmed output of a query whatever its exit status, or "" if it did not run.
func Systemctl(ctx context.Context, n *machine.Node, args ...string) string {
	r, _ := n.Run(ctx, append([]string{"systemctl"}, args...)...)
	return strings.TrimSpace(r.Stdout)
}

// Masked reports whether a unit is masked and stopped.
func Masked(ctx context.Context, n *machine.Node, unit string) bool {
	values := strings.Fields(Systemctl(ctx, n, "show", "--value", "--property=UnitFileState,MainPID", unit))
	return slices.Contains(values, "masked") && slices.Contains(values, "0")
}

// Try is like Output but discards the output.
func Try(ctx context.Context, n *machine.Node, argv ...string) error {
	_, err := Output(ctx, n, argv...)
	return err
}

// Output runs a command on n and returns its standard output. A nonzero exit status is an error.
func Output(ctx context.Context, n *machine.Node, argv ...string) (string, error) {
	r, err := n.Run(ctx, argv...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s on %s: exit status %d:\n%s%s", strings.Join(argv, " "), n.Name, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout, err
}

// Redfleet runs a redfleet command for this fleet as root on n. A nonzero exit status does not fail
// the test.
func (f *Fleet) Redfleet(ctx context.Context, t testing.TB, n *machine.Node, args ...string) machine.Result {
	t.Helper()
	r, err := f.TryRedfleet(ctx, n, args...)
	errtest.Must(t, err)
	return r
}

// MustRedfleet is like Redfleet, but requires exit status 0 and returns the standard output.
func (f *Fleet) MustRedfleet(ctx context.Context, t testing.TB, n *machine.Node, args ...string) string {
	t.Helper()
	r := f.Redfleet(ctx, t, n, args...)
	if r.Code != 0 {
		t.Fatalf("redfleet %s on %s: exit status %d:\n%s%s", strings.Join(args, " "), n.Name, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// TryRedfleet is like Redfleet but returns an error if the command did not run. Without Options.ACLs, it repeats a command
// that needs --allow-open-consul with that flag, which earlier releases do not know.
func (f *Fleet) TryRedfleet(ctx context.Context, n *machine.Node, args ...string) (machine.Result, error) {
	const allow = "--allow-open-consul"
	argv := slices.Concat([]string{"env", "REDFLEET_FLEET=" + FleetName}, f.options.Environment, []string{"redfleet"}, args)
	r, err := n.Run(ctx, argv...)
	if err == nil && r.Code != 0 && !f.options.ACLs && strings.Contains(r.Stderr, "accept the risk with "+allow) {
		return n.Run(ctx, append(argv, allow)...)
	}
	return r, err
}

// logJournals logs the tail of each node's redfleet journals if the test failed. The daemons get their own tail, or
// the servers' output would displace theirs.
func (f *Fleet) logJournals(t testing.TB) {
	if !t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	const script = `last() { journalctl --no-pager --quiet --output=short-precise --lines=25 "$@"; }
last -u redfleet-agent -u redfleet-coordinator -u redfleet-proxy -u redfleet-address
last -u 'redfleet-redis@*' -u 'redfleet-sentinel@*'`
	for _, n := range f.Nodes {
		r, err := n.Run(ctx, "sh", "-c", script)
		if err != nil {
			t.Logf("cannot read the journal of %s: %v", n.Name, err)
			continue
		}
		t.Logf("the journal of %s ends with:\n%s", n.Name, r.Stdout)
	}
}
