package machinetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// ServingLimit is the timeout for a group to serve, with a wide margin for a busy host.
const ServingLimit = 90 * time.Second

// Spec returns a spec with one Sentinel group on all nodes and sentinels on the first three. more
// is appended as TOML.
func (f *Fleet) Spec(more string) string {
	var nodes []string
	for _, n := range f.Nodes {
		nodes = append(nodes, fmt.Sprintf("%q", n.Name))
	}
	sentinels := nodes[:min(len(nodes), consulServers)]
	return fmt.Sprintf("[fleet]\nname = %q\n\n[[group]]\nname = %q\ntopology = \"sentinel\"\nengine = %q\nnodes = [%s]\n\n[group.sentinel]\nnodes = [%s]\n\n%s",
		FleetName, GroupName, f.options.Engine, strings.Join(nodes, ", "), strings.Join(sentinels, ", "), more)
}

// Apply runs `redfleet apply` with spec on the first node.
func (f *Fleet) Apply(ctx context.Context, t testing.TB, spec string, flags ...string) {
	t.Helper()
	n := f.Nodes[0]
	errtest.Must(t, n.PutFile(ctx, "/root/fleet.toml", []byte(spec), 0o644))
	f.MustRedfleet(ctx, t, n, append([]string{"apply", "/root/fleet.toml"}, flags...)...)
}

// Timings holds the timings of BringUp.
type Timings struct {
	// InstallToServing is the time from dpkg to a verified group, excluding the boot of the nodes
	// and Consul. ApplyToServing starts at `redfleet apply`.
	InstallToServing, ApplyToServing time.Duration
}

// BringUp creates a verified group on fresh nodes by calling Install, Join, Apply with Spec(more),
// and WaitServing.
func (f *Fleet) BringUp(ctx context.Context, t testing.TB, more ...string) Timings {
	t.Helper()
	deb := Package(ctx, t) // the build is not timed
	start := time.Now()
	f.InstallPackage(ctx, t, deb, f.Nodes)
	f.Join(ctx, t)
	applied := time.Now()
	f.Apply(ctx, t, f.Spec(strings.Join(more, "")))
	f.WaitServing(ctx, t)
	return Timings{InstallToServing: time.Since(start), ApplyToServing: time.Since(applied)}
}

// WaitServing polls a running node until the group is serving and verified, and returns its status.
func (f *Fleet) WaitServing(ctx context.Context, t testing.TB) fleet.Assessment {
	t.Helper()
	var group fleet.Assessment
	waittest.NoError(t, ServingLimit, func() (err error) {
		group, err = f.serving(ctx)
		return err
	})
	return group
}

// serving returns the group's status and, unless it is verified, the reason.
func (f *Fleet) serving(ctx context.Context) (fleet.Assessment, error) {
	n, err := f.RunningNode()
	if err != nil {
		return fleet.Assessment{}, err
	}
	group, err := f.TryStatus(ctx, n)
	if err != nil {
		return group, err
	}
	if group.State != fleet.GroupServing {
		return group, fmt.Errorf("it is %s: %s", group.State, group.Reason)
	}
	return group, f.Verify(ctx)
}

// Status returns the group's status from `redfleet status -o json` on n. The command waits if
// Consul has no leader.
func (f *Fleet) Status(ctx context.Context, t testing.TB, n *machine.Node) fleet.Assessment {
	t.Helper()
	group, err := f.TryStatus(ctx, n)
	errtest.Must(t, err)
	return group
}

// Leader returns the node of the leading coordinator according to n, or "" if there is none.
func (f *Fleet) Leader(ctx context.Context, t testing.TB, n *machine.Node) string {
	t.Helper()
	doc, err := f.document(ctx, n)
	errtest.Must(t, err)
	if doc.Leader == nil {
		t.Fatalf("status on %s does not mention who leads", n.Name)
	}
	return *doc.Leader
}

func (f *Fleet) document(ctx context.Context, n *machine.Node) (fleetstatus.Status, error) {
	var doc fleetstatus.Status
	r, err := f.TryRedfleet(ctx, n, "status", "-o", "json")
	if err != nil {
		return doc, err
	}
	if err := json.Unmarshal([]byte(r.Stdout), &doc); err != nil {
		return doc, fmt.Errorf("redfleet status on %s: exit status %d: %s%s", n.Name, r.Code, r.Stdout, r.Stderr)
	}
	return doc, nil
}

// TryStatus is like Status but returns errors, for polling while Consul may have no leader.
func (f *Fleet) TryStatus(ctx context.Context, n *machine.Node) (fleet.Assessment, error) {
	doc, err := f.document(ctx, n)
	if err != nil {
		return fleet.Assessment{}, err
	}
	for _, a := range doc.Groups {
		if a.Name == GroupName {
			return a, nil
		}
	}
	return fleet.Assessment{}, errors.New("redfleet status names no group " + GroupName)
}

// Verify returns the first failed check of `redfleet verify` on a running node.
func (f *Fleet) Verify(ctx context.Context) error {
	n, err := f.RunningNode()
	if err != nil {
		return err
	}
	r, err := f.TryRedfleet(ctx, n, "verify", "-o", "json")
	if err != nil {
		return err
	}
	var v fleetstatus.Verdict
	err = json.Unmarshal([]byte(r.Stdout), &v)
	for _, c := range v.Failed() {
		return fmt.Errorf("group %s: check %s: seen %s; want %s", c.Group, c.Name, c.Seen, c.Want)
	}
	if err != nil || !v.OK || len(v.Checks) == 0 {
		return fmt.Errorf("redfleet verify on %s: exit status %d: %s%s", n.Name, r.Code, r.Stdout, r.Stderr)
	}
	return nil
}

// RunningNode returns a running node to query.
func (f *Fleet) RunningNode() (*machine.Node, error) {
	for _, n := range f.Nodes {
		if n.On() {
			return n, nil
		}
	}
	return nil, errors.New("every machine of the fleet is off")
}

// Master returns the master's node according to status. It fails the test if there is none.
func (f *Fleet) Master(ctx context.Context, t testing.TB) *machine.Node {
	t.Helper()
	n, err := f.RunningNode()
	errtest.Must(t, err)
	group := f.Status(ctx, t, n)
	if group.Master == nil {
		t.Fatalf("the group has no master; it is %s: %s", group.State, group.Reason)
	}
	return f.Node(t, group.Master.Node)
}

// Password returns the group's password from `redfleet credentials show`.
func (f *Fleet) Password(ctx context.Context, t testing.TB) string {
	t.Helper()
	n, err := f.RunningNode()
	errtest.Must(t, err)
	return strings.TrimRight(f.MustRedfleet(ctx, t, n, "credentials", "show", GroupName), "\n")
}
