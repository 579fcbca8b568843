//go:build e2e

package linearizable

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	upgradeEngine, upgradeWithoutMaster = "upgrade-engine", "upgrade-without-master"
	upgradePackage, replaceMember       = "upgrade-package", "replace-member"
	// operationLimit has a wide margin for a busy host.
	operationLimit = 4 * time.Minute
)

// changeKinds inject faults during a planned change, which must still finish.
func changeKinds() []kind {
	return []kind{
		{upgradeEngine, 1, (*fault).disturbEngineUpgrade},
		{upgradeWithoutMaster, 1, (*fault).loseMasterInUpgrade},
		{upgradePackage, 1, (*fault).disturbPackageUpgrade},
		{replaceMember, 1, (*fault).disturbReplacement},
	}
}

// disturb injects a brief fault on one of the nodes, whatever its role. The change may have taken another server down,
// so the group need not serve meanwhile.
func (f *fault) disturb(ctx context.Context, nodes []*machine.Node) {
	f.sleepUpTo(3 * time.Second)
	n, name := nodes[f.random.IntN(len(nodes))], ""
	switch f.random.IntN(5) {
	case 0:
		name = "power"
		f.cutPower(ctx, n)
		f.sleepUpTo(3 * time.Second)
		errtest.Must(f.t, n.BootAgain(ctx))
	case 1:
		name = "partition"
		f.isolate(ctx, n)
		f.sleepUpTo(4 * time.Second)
		f.heal(ctx, n)
	case 2:
		name = "crash-agent"
		f.kill(ctx, agentUnit, n)
	default:
		name = "crash" // the change may have stopped the server already
		machinetest.Systemctl(ctx, n, "kill", "--kill-who=main", "--signal=KILL", machinetest.RedisUnit())
	}
	f.details = append(f.details, name+"="+n.Name)
}

// startChange applies the current spec. The gates that it skips would measure the other fleets on this host.
func (f *fault) startChange(ctx context.Context) {
	f.MustRedfleet(ctx, f.t, f.master, "verify", "--wait", "--timeout", operationLimit.String())
	f.Apply(ctx, f.t, f.spec(), "--yes", "--soak", "4s", "--skip-gate", "fsync,latency,errors")
}

// finishChange waits until no operation is left. Like an operator, it resumes one that is paused or halted.
func (f *fault) finishChange(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, operationLimit)
	defer cancel()
	errtest.Must(f.t, waittest.Every(limited, 2*time.Second, func() error {
		var list struct {
			Operations []struct {
				ID, Waits, Paused string
				Halted            bool
			}
		}
		r := f.Redfleet(ctx, f.t, f.Nodes[0], "operations", "-o", "json")
		if json.Unmarshal([]byte(r.Stdout), &list) == nil && r.Code == 0 && len(list.Operations) == 0 {
			return nil
		}
		for _, o := range list.Operations {
			if o.Halted || o.Paused != "" {
				f.t.Logf("resuming an operation: %s", o.Waits)
				f.Redfleet(ctx, f.t, f.Nodes[0], "operations", "resume", o.ID)
			}
		}
		return fmt.Errorf("the change has not finished: %s%s", r.Stdout, r.Stderr)
	}))
}

// outdated returns the members that do not run the engine of the spec, or do not reply.
func (f *fault) outdated(ctx context.Context) []*machine.Node {
	_, version, _ := strings.Cut(f.engine, "-")
	return slices.DeleteFunc(slices.Clone(f.members), func(n *machine.Node) bool {
		conn := f.connect(n, machinetest.RedisPort, time.Second)
		defer conn.Close()
		return strings.Contains(conn.Info(ctx, "server").Val(), "_version:"+version)
	})
}

func (f *fault) waitUpgraded(ctx context.Context, servers int) {
	f.waitFor(ctx, fmt.Sprintf("%d servers with %s", servers, f.engine), func() bool {
		return len(f.members)-len(f.outdated(ctx)) >= servers
	})
}

// duringUpgrade calls inject once that many servers have the next engine.
func (f *fault) duringUpgrade(ctx context.Context, servers int, inject func()) {
	f.engine = f.nextEngine
	f.startChange(ctx)
	f.waitUpgraded(ctx, servers)
	inject()
	errtest.Must(f.t, f.restorePower(ctx))
	f.waitFor(ctx, "writes during the upgrade", f.serves(f.Nodes[0]))
	f.finishChange(ctx)
	f.waitUpgraded(ctx, len(f.members))
}

func (f *fault) disturbEngineUpgrade(ctx context.Context) {
	f.duringUpgrade(ctx, 1+f.random.IntN(2), func() {
		f.disturb(ctx, []*machine.Node{f.master})
		f.disturb(ctx, f.members)
	})
}

// loseMasterInUpgrade makes the upgraded replica take over while the upgrade is paused. The old replica continues from
// it without a full sync, and is the only running server when that master crashes too.
func (f *fault) loseMasterInUpgrade(ctx context.Context) {
	f.duringUpgrade(ctx, 1, func() {
		f.MustRedfleet(ctx, f.t, f.master, "operations", "pause")
		f.roles = f.waitHealthy(ctx)
		if old := without(f.outdated(ctx), f.master); len(old) > 0 {
			f.replica = old[0]
		} else {
			f.replica = without(f.members, f.master)[0]
		}
		f.returnStaleReplica(ctx)
		f.keepWriting(ctx, time.Second)
		f.crash(ctx, without(without(f.members, f.master), f.replica)[0])
		f.waitServingWithout(ctx, f.master)
	})
}

// disturbPackageUpgrade injects a fault at each mix of old and new daemons.
func (f *fault) disturbPackageUpgrade(ctx context.Context) {
	deb := machinetest.Package(ctx, f.t)
	for _, i := range f.random.Perm(len(f.Nodes)) {
		f.InstallPackage(ctx, f.t, deb, f.Nodes[i:i+1])
		f.disturb(ctx, f.members)
		f.waitHealthy(ctx)
	}
}

// previousPackage returns the path in REDFLEET_OLD_DEB, or builds the package of the previous release.
func previousPackage(ctx context.Context, t testing.TB) string {
	if deb := os.Getenv("REDFLEET_OLD_DEB"); deb != "" {
		return deb
	}
	dir := t.TempDir()
	runOnHost(ctx, t, `git clone --shared ../../.. "$1"; cd "$1"; git checkout "$2"; make deb; mv dist/*.deb old.deb`,
		dir, prebuilt.LastRelease)
	return filepath.Join(dir, "old.deb")
}

// disturbReplacement moves a server and a sentinel to the spare node. The node that they leave is the next spare.
func (f *fault) disturbReplacement(ctx context.Context) {
	leaving := f.anyMember()
	f.members, f.details = f.Others(leaving), append(f.details, "leaving="+leaving.Name)
	f.startChange(ctx)
	f.disturb(ctx, []*machine.Node{f.master})
	f.disturb(ctx, f.Nodes)
	f.finishChange(ctx)
}
