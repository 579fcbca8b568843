//go:build integration || long

package fleettest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// replaceLabels returns the effects unique to a membership change.
func replaceLabels() []effect.Label {
	return []effect.Label{coordinator.LabelRequest, apply.LabelRetire, apply.LabelQuorum, apply.LabelForget}
}

// interruptedRun is a run in which each armed interruption occurs once. A killed daemon is restarted and is subject
// to the remaining ones.
type interruptedRun struct {
	f       *Fleet
	victims chan *killableDaemon
	down    atomic.Int32 // killed daemons awaiting restart
	mu      sync.Mutex   // guards cuts and watcher
	points  []*crashPoint
	watcher func(node int, l effect.Label, at effect.Point)
	// editAgent, if set, changes the options of each agent.
	editAgent func(*agent.Options)
}

func newInterruptedRun(f *Fleet, labels []effect.Label) *interruptedRun {
	// Buffer enough for points armed later, or a daemon would block forever after the test fails.
	ir := &interruptedRun{f: f, victims: make(chan *killableDaemon, 1024)}
	ir.arm(labels)
	return ir
}

// startInterruptible starts a three-node group, a coordinator and the given number of agents, and
// waits until the group serves.
func startInterruptible(t *testing.T, agents int, edit func(*fleet.GroupSpec)) (*Fleet, *interruptedRun) {
	f := newFleet(t)
	f.LeaseTTL, f.ForgetGap = shortLeaseTTL, 200*time.Millisecond
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, edit)})
	ir := newInterruptedRun(f, nil)
	ir.start(agents)
	f.WaitServing(servingTimeout)
	return f, ir
}

// checkAllInterrupted fails unless a daemon was killed at every armed point.
func (ir *interruptedRun) checkAllInterrupted(t *testing.T) {
	t.Helper()
	for _, c := range ir.armed() {
		if !c.taken.Load() {
			t.Errorf("no daemon was killed %s %q", c.at, c.label)
		}
	}
}

// arm replaces the points with the given ones, and one before and one after each label.
func (ir *interruptedRun) arm(labels []effect.Label, cuts ...*crashPoint) {
	for _, l := range labels {
		cuts = append(cuts, newCrashPoint(l, effect.Before), newCrashPoint(l, effect.After))
	}
	ir.mu.Lock()
	defer ir.mu.Unlock()
	ir.points = cuts
}

func (ir *interruptedRun) armed() []*crashPoint {
	ir.mu.Lock()
	defer ir.mu.Unlock()
	return ir.points
}

// watch makes the daemons call watcher before and after each effect. A coordinator's node is 0.
func (ir *interruptedRun) watch(watcher func(node int, l effect.Label, at effect.Point)) {
	ir.mu.Lock()
	defer ir.mu.Unlock()
	ir.watcher = watcher
}

func (ir *interruptedRun) hook(d *killableDaemon) effect.Hook {
	return func(_ context.Context, l effect.Label, at effect.Point) error {
		if d.dead.Load() {
			return errInterrupted
		}
		ir.mu.Lock()
		watcher := ir.watcher
		ir.mu.Unlock()
		if watcher != nil {
			watcher(d.node, l, at)
		}
		for _, c := range ir.armed() {
			if l != c.label || at != c.at {
				continue
			}
			ir.down.Add(1) // before the cut can be seen as taken
			if c.taken.CompareAndSwap(false, true) {
				d.kill()
				ir.victims <- d
				return errInterrupted
			}
			ir.down.Add(-1)
		}
		return nil
	}
}

func (ir *interruptedRun) agent(i int) *killableDaemon { return ir.agentWith(i, ir.editAgent) }

// agentWith starts the agent of node n<i>. edit, if set, changes its options, also after a restart.
func (ir *interruptedRun) agentWith(i int, edit func(*agent.Options)) *killableDaemon {
	o := agent.Options{Config: ir.f.AgentConfig(i), Log: ir.f.Logger(fmt.Sprintf("agent n%d", i))}
	if edit != nil {
		edit(&o)
	}
	d := &killableDaemon{node: i, restart: func() *killableDaemon { return ir.agentWith(i, edit) }}
	return ir.f.runKillable(d, fmt.Sprintf("agent-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = d.link.Addr(), ir.hook(d)
		return agent.Run(ctx, o)
	})
}

func (ir *interruptedRun) coordinator(i int) *killableDaemon {
	o := coordinator.Options{Config: ir.f.coordinatorConfig(i), Log: ir.f.Logger(fmt.Sprintf("coordinator c%d", i)), ForgetGap: ir.f.ForgetGap}
	d := &killableDaemon{restart: func() *killableDaemon { return ir.coordinator(i) }}
	return ir.f.runKillable(d, fmt.Sprintf("coordinator-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = d.link.Addr(), ir.hook(d)
		return coordinator.Run(ctx, o)
	})
}

// start starts a coordinator and n agents.
func (ir *interruptedRun) start(n int) {
	ir.coordinator(1)
	for i := range n {
		ir.agent(i + 1)
	}
}

// waitServing restarts killed daemons until the group is serving and all checks pass.
func (ir *interruptedRun) waitServing(t *testing.T) {
	t.Helper()
	ir.waitUntil(t, 2*servingTimeout, "the group serves", func() bool {
		a, err := ir.f.Assessment(t.Context())
		return err == nil && a.State == fleet.GroupServing && failingChecks(a) == ""
	})
}

// waitUntil restarts killed daemons until ok returns true and all are running.
func (ir *interruptedRun) waitUntil(t *testing.T, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	waittest.For(t, limit, what, func() bool {
		select {
		case d := <-ir.victims:
			_ = d.daemon.Wait(t, 10*time.Second)
			d.restart()
			ir.down.Add(-1)
		default:
		}
		return ok() && ir.down.Load() == 0
	})
}

func putRecord(t *testing.T, f *Fleet, key string, record any) {
	t.Helper()
	b, err := records.Encode(record)
	errtest.Must(t, err)
	put(t, f, key, string(b))
}

func deleteKeys(t *testing.T, f *Fleet, keys ...string) {
	t.Helper()
	var ops []consul.Op
	for _, key := range keys {
		ops = append(ops, consul.Delete(key))
	}
	_, err := f.Client.Txn(t.Context(), ops...)
	errtest.Must(t, err)
}

// newOperation returns an operation on group main.
func newOperation(kind fleet.OperationKind) fleet.Operation {
	return operation.New(ulid.Make().String(), "test", time.Now(), kind, []string{"main"})
}

// newRollout returns a rollout of group main that restarts one server at a time.
func newRollout(soak, deadline time.Duration) fleet.Operation {
	op := newOperation(fleet.OperationRollout)
	op.Rollout = fleet.Rollout{Soak: fleet.Duration(soak), Deadline: fleet.Duration(deadline), MaxUnavailable: 1}
	return op
}

// submit stores an operation and returns its ID.
func submit(t *testing.T, f *Fleet, op fleet.Operation) string {
	t.Helper()
	putRecord(t, f, f.Keys.Operation(op.ID), op)
	return op.ID
}

// applySpec stores a spec with the operation that carries it out, and returns the operation's ID.
func applySpec(t *testing.T, f *Fleet, spec fleet.Spec, op fleet.Operation) string {
	t.Helper()
	f.Apply(fleet.SpecRecord{Spec: spec})
	return submit(t, f, op)
}

// removeGroup submits the removal of group main.
func removeGroup(t *testing.T, f *Fleet) string {
	t.Helper()
	return applySpec(t, f, fleet.Spec{Fleet: fleet.FleetSpec{Name: f.Name}, Groups: []fleet.GroupSpec{}}, newOperation(fleet.OperationRemove))
}

// replaceNode submits a node replacement like `redfleet node remove`.
func replaceNode(t *testing.T, f *Fleet, node, with string) string {
	t.Helper()
	state := f.state(t)
	p := replace.Replace(state, node, with)
	if len(p.Refused) > 0 {
		t.Fatalf("refused: %q", p.Refused)
	}
	op := replace.New(ulid.Make().String(), "test", time.Now(), p)
	putRecord(t, f, f.Keys.Spec(), replace.NewSpec(*state.Spec, p))
	return submit(t, f, op)
}

// countResets counts the SENTINEL RESETs on node n<i>.
func countResets(t *testing.T, f *Fleet, i int) int {
	t.Helper()
	return strings.Count(ReadFile(t, filepath.Join(instanceDir(f, i, fleet.KindSentinel), "sentinel.log")), "+reset-master master main")
}

// TestReplaceInterrupted replaces a replica's node despite interruptions. The group must end
// verified, with no stale sentinel entries, no other restarts and the data on the new node. The old
// node must be stopped with its files kept (promises resumable and data-wins, hazards S4, S5).
func TestReplaceInterrupted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.LeaseTTL, f.ForgetGap = shortLeaseTTL, 200*time.Millisecond
	// The removed node must count as down before the reset, but the master must not.
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(3 * time.Second) })})
	ir := newInterruptedRun(f, replaceLabels())
	ir.start(4)
	leaving := f.master(t)%3 + 1
	for i := range 3 {
		cli(t, f, i+1, sentinelPort, "SENTINEL DEBUG info-period 200") // or rediscovering replicas may take 10 s
	}
	errtest.Must(t, f.Redis(f.master(t)).Set(t.Context(), "kept", "value"))
	before := invocations(t, f, 3)
	left := node(leaving)
	id := replaceNode(t, f, left, "n4")
	var quick *redis.SentinelClient
	quickened := false
	ir.waitUntil(t, 2*servingTimeout, "the request is done", func() bool {
		state, err := f.World(t.Context())
		if err == nil && state.Operations[id].Phase == fleet.OperationDone {
			return true
		}
		if quick == nil { // the new sentinel too, once it runs
			quick = f.Sentinel(4)
		}
		if quick.Ping(t.Context()) == nil && !quickened {
			cli(t, f, 4, sentinelPort, "SENTINEL DEBUG info-period 200")
			quickened = true
		}
		return false
	})
	a := f.WaitServing(servingTimeout)
	checkReplaced(t, f, a, leaving)
	ir.checkAllInterrupted(t)
	now := invocations(t, f, 3)
	for who, pid := range before {
		if !strings.HasPrefix(who, left+"/") && now[who] != pid {
			t.Errorf("%s was restarted: %s, was %s", who, now[who], pid)
		}
	}
}

// checkReplaced checks the state after n4 replaced a node.
func checkReplaced(t *testing.T, f *Fleet, a fleet.Assessment, leaving int) {
	t.Helper()
	left := node(leaving)
	if !slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == "n4" && r.Link == "up" }) {
		t.Errorf("n4 is no replica: %+v", a.Replicas)
	}
	if got, found, err := f.Redis(4).Get(t.Context(), "kept"); got != "value" || err != nil {
		t.Errorf("the newcomer reports %q, %v, %v", got, found, err)
	}
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		if _, err := os.Stat(filepath.Join(instanceDir(f, leaving, kind), "identity")); err != nil {
			t.Errorf("a directory of %s is not kept: %v", left, err)
		}
	}
	state := f.state(t)
	rec := state.Reports[left].Report
	for _, inst := range rec.Instances {
		if inst.State != fleet.Held || !inst.Retired || inst.Unit.PID != 0 {
			t.Errorf("%s on %s: %+v", inst.ID, left, inst)
		}
	}
	tokens := state.Groups["main"].Members.Forgets
	reported := 0
	for i := 1; i <= 3; i++ {
		if i == leaving {
			continue
		}
		n := countResets(t, f, i)
		if reported += n; n == 0 {
			t.Errorf("the sentinel on n%d never forgot", i)
		}
	}
	if _, err := fenceOn(t, f, leaving, 0); true {
		wantHeld(t, err, "retired") // whoever starts the unit
	}
	if reported > tokens {
		t.Errorf("%d resets for %d tokens", reported, tokens)
	}
	t.Logf("%d resets, %d tokens", reported, tokens)
}
