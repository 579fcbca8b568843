//go:build e2e

package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// isolatedFor is how long the master's node is isolated, which is enough for a failover.
const isolatedFor = 12 * time.Second

// maxLag is the max_lag of the bounded group.
const maxLag = 3 * time.Second

// bounded is a second group on the same nodes.
const bounded = `
[[group]]
name = "bounded"
topology = "sentinel"
nodes = ["n1", "n2", "n3"]
port = 7000
durability = "bounded"
max_lag = "3s"
[group.sentinel]
port = 27000
`

// TestDrillIsolate runs the drill from an operator's host that reaches all nodes. Another server
// must become master, the partition must clean up after itself long after the command that created
// it has exited, and the group must recover. With durability "fast", the report must show that the
// isolated master lost the writes of at most 3 s, and accepted none once it had a successor. With
// "bounded", it stops within max_lag, and clients see a gap.
func TestDrillIsolate(t *testing.T) {
	ctx := machinetest.Context(t, 6*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Create: func(_ string, o *machine.CreateOptions) { o.NetAdmin = true }})
	f.BringUp(ctx, t, bounded)
	o := newOperator(ctx, t, f)

	fast := o.isolate(ctx, t, machinetest.GroupName)
	if fast.Lost == 0 {
		t.Errorf("an isolated master that clients reach took no writes, or kept them: %+v", fast)
	}
	if fast.AfterCutMS > 3000 || fast.DualMS > 0 {
		t.Errorf("the isolated master was not paused in time: %+v", fast)
	}
	tight := o.isolate(ctx, t, "bounded")
	// Allow 100 ms for a busy host, since the server counts its replicas on a timer.
	if limit := maxLag + 1100*time.Millisecond; tight.AfterCutMS > limit.Milliseconds() {
		t.Errorf("with max_lag %s the isolated master took a write %d ms after the partition", maxLag, tight.AfterCutMS)
	}
	if tight.GapMS <= tight.CalmGapMS || tight.GapMS < 500 {
		t.Errorf("no gap is shown, although the isolated master stopped before there was another: %+v", tight)
	}
	f.WaitReplicated(ctx, t)
}

// isolate runs a drill, and checks its cleanup and the results common to all durability levels.
func (o *operator) isolate(ctx context.Context, t *testing.T, group string) drill.Report {
	t.Helper()
	r, err := o.f.Lab.Run(ctx, o.binary, "drill", "isolate", group, "--yes", "--for", isolatedFor.String(), "--via", o.via+" {address}",
		"--fleet", machinetest.FleetName, "--consul", o.f.Nodes[0].ConsulAddress(), "--key", o.key, "-o", "json")
	var report drill.Report
	if err == nil {
		err = json.Unmarshal([]byte(r.Stdout), &report)
	}
	if err != nil || r.Code != 0 {
		t.Fatalf("exit status %d, %v\n%s%s", r.Code, err, r.Stdout, r.Stderr)
	}
	fmt.Printf("e2e drill kind=isolate group=%s gap_ms=%d acknowledged=%d lost=%d waited=%d lost_waited=%d dual_ms=%d after_cut_ms=%d whole_ms=%d\n", group,
		report.GapMS, report.Acknowledged, report.Lost, report.Waited, report.LostWaited, report.DualMS, report.AfterCutMS, report.WholeMS)
	if report.MasterBefore == report.MasterAfter || report.MasterAfter == "" {
		t.Errorf("no replica took over: %+v", report)
	}
	if !report.Whole || !report.Looked || !report.Cleaned || report.WholeMS < isolatedFor.Milliseconds() {
		t.Errorf("the group did not heal after the partition, or was not checked: %+v", report)
	}
	if report.Waited == 0 || report.LostWaited != 0 {
		t.Errorf("of the writes that every replica had some are lost, or there were none: %+v", report)
	}
	waitCleanedUp(ctx, t, o.f)
	o.f.WaitServing(ctx, t)
	return report
}

// operator is an operator's host on the lab network.
type operator struct {
	f                *machinetest.Fleet
	binary, key, via string
}

// remotePort is the port of each node's remote-shell unit.
const remotePort = 7777

// viaScript replaces ssh, and the remote-shell unit replaces sshd. The nodes have neither.
const viaScript = `#!/bin/bash
exec 3<>"/dev/tcp/$1/7777"; shift
printf 'export PATH=/usr/sbin:/usr/bin\n%s 2>&1\necho "status $?"\nexit\n' "$*" >&3
said=$(cat <&3); echo "$said"
[[ $said == *"status 0" ]]
`

func newOperator(ctx context.Context, t *testing.T, f *machinetest.Fleet) *operator {
	t.Helper()
	dir := t.TempDir()
	o := &operator{f: f, binary: machinetest.Binary(ctx, t), key: filepath.Join(dir, "fleet.key"), via: filepath.Join(dir, "via")}
	key := machinetest.Run(ctx, t, f.Nodes[0], "cat", "/etc/redfleet/fleet.key")
	for path, text := range map[string]string{o.key: key, o.via: viaScript} {
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o700))
	}
	for _, n := range f.Nodes {
		machinetest.Run(ctx, t, n, "systemd-run", "--quiet", "--unit=remote-shell", "systemd-socket-activate", "--accept", "--inetd",
			fmt.Sprintf("--listen=%d", remotePort), "/bin/bash")
	}
	return o
}

// waitCleanedUp waits until no node has the drill's nftables table or timer.
func waitCleanedUp(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	t.Helper()
	for _, n := range f.Nodes {
		for what, argv := range map[string][]string{
			"table": {"nft", "list", "table", "inet", "redfleet_drill"},
			"timer": {"systemctl", "is-active", "redfleet-drill-isolate.timer"},
		} {
			waittest.For(t, waittest.Limit, n.Name+" has no "+what+" of a cut", func() bool {
				r, err := n.Run(ctx, argv...)
				return err == nil && r.Code != 0
			})
		}
	}
}
