//go:build e2e

package linearizable

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	restartCut = "restart-cut-"
	// With these delays in microseconds, a load or a save of restartKeys takes 2 to 4 s.
	restartKeys          = 7000
	loadDelay, saveDelay = "200", "500"
)

// restartKinds cut the power in each phase of a replica's planned restart: its own, also the master's, or that of all.
func restartKinds() (kinds []kind) {
	for _, phase := range restartlog.Targets() {
		for i, scope := range []string{"replica", "master", "all"} {
			inject := func(f *fault, ctx context.Context) {
				f.cutPowerInRestart(ctx, phase, [][]*machine.Node{{f.replica}, {f.replica, f.master}, f.Nodes}[i])
			}
			kinds = append(kinds, kind{restartCut + string(phase) + "-" + scope, 1, inject})
		}
	}
	return kinds
}

func (f *fault) cutPowerInRestart(ctx context.Context, target restartlog.Phase, nodes []*machine.Node) {
	fill, remove := []any{"MSET"}, []any{"DEL"}
	for i := range restartKeys {
		name := fmt.Sprint("slow-", i)
		fill, remove = append(fill, name, i), append(remove, name)
	}
	f.write(ctx, fill...)
	f.setDelays(ctx, loadDelay, saveDelay)
	began := time.Now()
	machinetest.Run(ctx, f.t, f.replica, "systemctl", "restart", "--no-block", machinetest.RedisUnit())
	f.waitFor(ctx, fmt.Sprintf("the phase %q on %s", target, f.replica.Name), func() bool {
		return f.restartPhase(ctx, began, time.Now()).Reached(target)
	})
	f.sleepUpTo(700 * time.Millisecond)
	f.cutPower(ctx, nodes...)
	ended := time.Now()

	// The master returns last, so that the others have to manage with their own files.
	if len(nodes) == len(f.Nodes) {
		f.bootWithout(ctx, f.master)
	} else {
		errtest.Must(f.t, f.replica.Boot(ctx))
	}
	cut := restartlog.Cut{Target: target, Hit: f.restartPhase(ctx, began, ended)}
	f.cuts, f.details = append(f.cuts, cut), append(f.details, "hit="+string(cut.Hit))
	if len(nodes) == 2 {
		f.waitServingWithout(ctx, f.master)
	}
	errtest.Must(f.t, f.restorePower(ctx))
	f.write(ctx, remove...)
	f.setDelays(ctx, cmp.Or(f.config["key-load-delay"], "0"), cmp.Or(f.config["rdb-key-save-delay"], "0"))
}

// setDelays changes how long the replica takes to load and to save a key, also after its next start.
func (f *fault) setDelays(ctx context.Context, load, save string) {
	waittest.NoError(f.t, recoveryLimit, func() error {
		conn := f.connect(f.replica, machinetest.RedisPort, writerTimeout)
		defer conn.Close()
		err := conn.Do(ctx, "CONFIG", "SET", "key-load-delay", load, "rdb-key-save-delay", save,
			"loading-process-events-interval-bytes", 4096).Err()
		return cmp.Or(err, conn.ConfigRewrite(ctx).Err())
	})
}

// restartPhase reads a part of the replica's journal, which survives power cuts.
func (f *fault) restartPhase(ctx context.Context, since, until time.Time) restartlog.Phase {
	stamp := func(t time.Time) string { return fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000) }
	var log string
	waittest.NoError(f.t, recoveryLimit, func() (err error) { // the node may be booting
		log, err = machinetest.Output(ctx, f.replica, "journalctl", "--output=cat", "--unit", machinetest.RedisUnit(),
			"--since", stamp(since), "--until", stamp(until))
		return err
	})
	return restartlog.Current(log)
}
