//go:build long

package fleettest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// rotationTimeout is the timeout for one step of a rotation.
const rotationTimeout = 90 * time.Second

const rotationGrace = fleet.Duration(time.Hour)

func submitRotation(t *testing.T, f *Fleet, kind fleet.OperationKind, how fleet.Rotation) string {
	t.Helper()
	op := newOperation(kind)
	op.Rotation = how
	return submit(t, f, op)
}

// beginRotation starts a password rotation.
func beginRotation(t *testing.T, f *Fleet, grace fleet.Duration) (id, password string) {
	t.Helper()
	p, err := secret.GeneratePassword(rand.Reader)
	errtest.Must(t, err)
	sealed, err := secret.Encrypt(f.Key.Recipient(), p)
	errtest.Must(t, err)
	return submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{Sealed: sealed, Grace: grace}), p.Reveal()
}

// rotationAt returns a function that reports whether an operation is in phase, with waits in its
// wait reason.
func rotationAt(t *testing.T, f *Fleet, id string, phase fleet.OperationPhase, waits string) func() bool {
	last := ""
	return func() bool {
		op := f.state(t).Operations[id]
		if now := fmt.Sprint(op.Phase, " ", op.Waits, op.Outcome); now != last {
			last = now
			t.Log(now)
		}
		if op.Refused {
			t.Fatal("it was refused")
		}
		return op.Phase == phase && strings.Contains(op.Waits, waits)
	}
}

func finishRotation(t *testing.T, f *Fleet, how fleet.Rotation) fleet.Operation {
	t.Helper()
	id := submitRotation(t, f, fleet.OperationRotate, how)
	waittest.For(t, rotationTimeout, "the rotation is done", rotationAt(t, f, id, fleet.OperationDone, ""))
	return f.state(t).Operations[id]
}

// rotationClients starts 16 Sentinel writers that reconnect for each write, with the password last
// passed to use.
func rotationClients(t *testing.T, f *Fleet, open bool) (use func(string), done func() string) {
	var password atomic.Value
	password.Store(f.Password())
	dial := func() *goredis.Client {
		o := &goredis.FailoverOptions{MasterName: "main", DisableIdentity: true, PoolSize: 1, Protocol: 2}
		if o.Password, _ = password.Load().(string); !open {
			o.SentinelPassword = o.Password
		}
		for i := range 3 {
			o.SentinelAddrs = append(o.SentinelAddrs, net.JoinHostPort(f.Host(i+1), "26379"))
		}
		return goredis.NewFailoverClient(o)
	}
	var using sync.RWMutex // read-locked while a client is open
	write := func(ctx context.Context, w *writetest.Write) error {
		using.RLock()
		defer using.RUnlock()
		c := dial()
		defer c.Close()
		return writetest.Set(c)(ctx, w)
	}
	w := writetest.Start(t, writetest.Unique(), 200*time.Millisecond, slices.Repeat([]writetest.Func{write}, 16)...)
	use = func(p string) {
		using.Lock()
		defer using.Unlock()
		password.Store(p)
	}
	return use, func() string {
		c := dial()
		defer c.Close()
		return checkWrites(t, w, c)
	}
}

// checkNoFailedLogins checks ACL LOG for failed logins, including those of replicas, sentinels and
// agents.
func checkNoFailedLogins(t *testing.T, f *Fleet, ports ...int) {
	t.Helper()
	for i := 1; i <= 3; i++ {
		for _, port := range ports {
			if log := cli(t, f, i, port, "ACL LOG"); strings.Contains(log, "auth") {
				t.Errorf("a login failed on n%d:%d: %s", i, port, log)
			}
		}
	}
}

// checkOnlyPassword checks that only password is valid, live and in the files. A sentinel keeps writing
// its initial requirepass until it exits, but its user line takes precedence.
func checkOnlyPassword(t *testing.T, f *Fleet, password, gone string, open bool) {
	t.Helper()
	if f.Password() != password {
		t.Error("the group's secret has another password")
	}
	for i := 1; i <= 3; i++ {
		for kind, port := range map[fleet.Kind]int{fleet.KindRedis: redisPort, fleet.KindSentinel: sentinelPort} {
			at, conf := fleet.Addr{Host: f.Host(i), Port: port}, ReadFile(t, filepath.Join(instanceDir(f, i, kind), string(kind)+".conf"))
			if kind == fleet.KindSentinel {
				conf = strings.Replace(conf, "requirepass \""+gone+"\"", "", 1)
			}
			if strings.Contains(conf, gone) || strings.Contains(conf, redis.PasswordRule(gone)) || !strings.Contains(conf, password) {
				t.Errorf("the file of %s has the password that is gone, or lacks the group's", at)
			}
			if open && kind == fleet.KindSentinel {
				if err := redis.Probe(t.Context(), at, ""); err != nil {
					t.Errorf("an open sentinel: %v", err)
				}
				continue
			}
			if err := redis.Probe(t.Context(), at, gone); !errors.Is(err, redis.ErrAuth) {
				t.Errorf("%s answers the password that is gone with %v", at, err)
			}
			if err := redis.Probe(t.Context(), at, password); err != nil || !strings.Contains(conf, redis.PasswordRule(password)) {
				t.Errorf("%s lacks the group's password in its file, or answers it with %v", at, err)
			}
		}
	}
}

// TestChangeRotationLong checks that no login fails during a rotation, with the acting daemon
// killed at each step (promise never-locked-out).
func TestChangeRotationLong(t *testing.T) {
	t.Parallel()
	f, ir := startInterruptible(t, 3, nil)
	old, before := f.Password(), invocations(t, f, 3)
	use, done := rotationClients(t, f, false)
	labels := []effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, agent.LabelGoal, agent.LabelSecret, apply.LabelAccept, apply.LabelShow, apply.LabelOnly, apply.LabelRemember}
	ir.arm(labels)
	id, password := beginRotation(t, f, rotationGrace)
	ir.waitUntil(t, rotationTimeout, "the grace has begun", rotationAt(t, f, id, fleet.OperationGrace, "two passwords"))
	ir.checkAllInterrupted(t)
	use(f.Password())
	ir.arm(labels)
	id = submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{})
	ir.waitUntil(t, rotationTimeout, "the rotation is done", rotationAt(t, f, id, fleet.OperationDone, ""))
	ir.checkAllInterrupted(t)
	f.WaitServing(servingTimeout)
	t.Log("change kind=rotation", done())
	checkNoFailedLogins(t, f, redisPort, sentinelPort)
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 || strings.Contains(eventLines(t, f), "a login from") {
		t.Errorf("%d processes were restarted, or a login failed:\n%s", n, eventLines(t, f))
	}
	checkOnlyPassword(t, f, password, old, false)
	for _, place := range (searcher{t: t, f: f}).locations() {
		if hits := slices.Concat(place.search(old), place.search(password)); len(hits) > 0 {
			t.Errorf("a password is in %s: %s", place.name, strings.Join(hits, ", "))
		}
	}
}

// TestChangeRotationRollbackLong runs a switchover and a rollback during the grace period, with
// passwordless sentinels. A client that still uses the new password must be reported.
func TestChangeRotationRollbackLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, func(g *fleet.GroupSpec) { g.Sentinel.Open = true })
	was, old := f.WaitServing(servingTimeout).Master.Node, f.Password()
	use, done := rotationClients(t, f, true)
	id, password := beginRotation(t, f, rotationGrace)
	waittest.For(t, rotationTimeout, "the grace has begun", rotationAt(t, f, id, fleet.OperationGrace, ""))
	if events := eventLines(t, f); strings.Contains(events, "state is degraded, was serving") {
		t.Errorf("the group was called degraded:\n%s", events)
	}
	use(password)
	move := newOperation(fleet.OperationFailover)
	move.Node = was
	submit(t, f, move)
	waittest.For(t, rotationTimeout, "the master has moved", rotationAt(t, f, move.ID, fleet.OperationDone, ""))
	id = submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{Back: true, Grace: rotationGrace})
	waittest.For(t, rotationTimeout, "the grace period restarts", rotationAt(t, f, id, fleet.OperationGrace, ""))
	use(f.Password())
	id = submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{})
	waittest.For(t, rotationTimeout, "the new password is gone", rotationAt(t, f, id, fleet.OperationWatching, ""))
	checkNoFailedLogins(t, f, redisPort)
	late := redis.Network{Dialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(f.Net + "99")}}}
	waittest.For(t, rotationTimeout, "the rotation is done", func() bool { return late.Probe(t.Context(), addrOf(f, 2), password) != nil && isDone(t, f, id)() })
	if outcome := f.state(t).Operations[id].Outcome; !strings.HasSuffix(outcome, "from "+f.Net+"99") || countEvents(t, f, "a login from "+f.Net+"99") != 1 {
		t.Errorf("who was late is not named once: %s\n%s", outcome, rawReports(t, f))
	}
	if f.WaitServing(servingTimeout).Master.Node == was {
		t.Error("the master was not moved")
	}
	t.Log("change kind=rotation-back", done())
	checkOnlyPassword(t, f, old, password, true)
}

// TestChangeRotationPowerLossLong powers off all nodes at each step, while one node has received but not
// applied it. They boot without Consul or agents.
func TestChangeRotationPowerLossLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	master, old := f.master(t), f.Password()
	errtest.Must(t, f.Redis(master).Set(t.Context(), "kept", "yes"))
	var steps atomic.Int32 // remaining for the master's node
	held := func(o *agent.Options) {
		o.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == agent.LabelSecret && at == effect.Before && !steps.CompareAndSwap(1, 0) {
				return errors.New("not yet")
			}
			return nil
		}
	}
	stopAgent(t, f, master)
	f.StartAgent(master, held)
	id, password := beginRotation(t, f, 0)
	for step, phase := range []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching, fleet.OperationClosing} {
		waittest.For(t, rotationTimeout, "the other nodes have made the step", func() bool {
			state, have := f.state(t), 0
			for _, r := range state.Reports {
				for _, i := range r.Report.Instances {
					if i.SecretVersion == step+2 {
						have++
					}
				}
			}
			return have == 4 && state.Operations[id].Phase == phase && state.Reports[node(master)].Report.Epoch == state.Control.Committed
		})
		for i := 1; i <= 3; i++ {
			waitPersisted(t, f, i)
		}
		powerOffAll(t, f)
		for i := 1; i <= 3; i++ {
			startUnit(t, f, i, sentinelID)
		}
		for _, i := range append([]int{master}, others(master)...) {
			if _, err := fenceOn(t, f, i, servingTimeout); err != nil {
				t.Fatal(err)
			}
			startUnit(t, f, i, redisID)
		}
		waitReplicated(t, f, master, others(master)...)
		for i := 1; i <= 3; i++ {
			waittest.For(t, servingTimeout, "each sentinel reaches all", func() bool {
				v, err := f.Sentinel(i).Observe(t.Context(), "main", false)
				seen := slices.Concat(v.Report.Peers, v.Report.Replicas)
				return err == nil && len(seen) == 4 && !slices.ContainsFunc(seen, func(s fleet.SeenInstance) bool { return !s.Reached })
			})
		}
		checkNoFailedLogins(t, f, redisPort, sentinelPort)
		f.StartCoordinator(1, nil)
		for _, i := range others(master) {
			f.StartAgent(i, nil)
		}
		steps.Store(1)
		f.StartAgent(master, held)
	}
	waittest.For(t, rotationTimeout, "the rotation is done", rotationAt(t, f, id, fleet.OperationDone, ""))
	f.WaitServing(servingTimeout)
	checkOnlyPassword(t, f, password, old, false)
}

// TestChangeRotationOfflineNodeLong loses the master's node in the first step. The group fails over, and
// the rotation waits and then continues without the node, which returns with only the old password.
func TestChangeRotationOfflineNodeLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, quickDetection)
	away, old := f.master(t), f.Password()
	stopAgent(t, f, away)
	id, password := beginRotation(t, f, 0)
	waittest.For(t, rotationTimeout, "it waits", rotationAt(t, f, id, fleet.OperationAccepting, "waiting for "+node(away)))
	id = submitRotation(t, f, fleet.OperationRotate, fleet.Rotation{Without: []string{node(away)}})
	waittest.For(t, rotationTimeout, "it does not lock out what runs", rotationAt(t, f, id, fleet.OperationAccepting, "would be locked out"))
	kill(t, f, away, fleet.KindRedis)
	kill(t, f, away, fleet.KindSentinel)
	waittest.For(t, rotationTimeout, "the rotation is done", rotationAt(t, f, id, fleet.OperationDone, ""))
	f.WaitFor(failoverTimeout, "another master", func(a fleet.Assessment) bool { return a.Master != nil && a.Master.Node != node(away) })
	startUnit(t, f, away, sentinelID)
	_, err := fenceOn(t, f, away, 0)
	wantHeld(t, err, "no-majority")
	before := invocations(t, f, 3)
	f.StartAgent(away, nil)
	f.WaitServing(failoverTimeout)
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 {
		t.Errorf("%d processes were restarted", n)
	}
	checkOnlyPassword(t, f, password, old, false)
}

// TestChangeRotationConsulLossLong checks that a rotation resumes after a Consul restore and a total
// Consul loss during its grace period.
func TestChangeRotationConsulLossLong(t *testing.T) {
	t.Parallel()
	s, addr := StandIn(t)
	f := bringUpOn(t, addr, 3, nil)
	old, snapshot := f.Password(), s.Snapshot()
	id, password := beginRotation(t, f, rotationGrace)
	waittest.For(t, rotationTimeout, "the grace has begun", rotationAt(t, f, id, fleet.OperationGrace, ""))
	resumed := func() bool {
		open := operation.Open(f.state(t))
		return len(open) == 1 && open[0].Phase == fleet.OperationGrace && open[0].Rotation.Grace == rotationGrace && f.Password() == password
	}
	s.Restore(snapshot)
	waittest.For(t, rotationTimeout, "the operation continues after the restore", resumed)
	f.WaitServing(servingTimeout)
	loseRecords(t, f)
	rebuild(t, f)
	waittest.For(t, rotationTimeout, "the operation continues after the recovery", resumed)
	finishRotation(t, f, fleet.Rotation{})
	f.WaitServing(servingTimeout)
	checkNoFailedLogins(t, f, redisPort, sentinelPort)
	checkOnlyPassword(t, f, password, old, false)
}

func replaceKey(t *testing.T, f *Fleet, key secret.Key) {
	t.Helper()
	f.Key = key
	errtest.Must(t, errors.Join(os.Remove(f.KeyFile()), key.WriteKey(f.KeyFile())))
}

// TestChangeKeyConsulRestoreLong restores Consul to before a rotation of the fleet key, after the old key was
// dropped everywhere.
func TestChangeKeyConsulRestoreLong(t *testing.T) {
	t.Parallel()
	s, addr := StandIn(t)
	f := bringUpOn(t, addr, 3, nil)
	password := f.Password()
	both, err := f.Key.Renewed()
	errtest.Must(t, err)
	restartWith := func(key secret.Key) {
		replaceKey(t, f, key)
		f.startDaemons(3)
	}
	f.stopDaemons(3)
	snapshot := s.Snapshot()
	restartWith(both)
	id := submitRotation(t, f, fleet.OperationRekey, fleet.Rotation{Recipient: both.Newest()})
	waittest.For(t, rotationTimeout, "the key is rotated", rotationAt(t, f, id, fleet.OperationDone, ""))
	f.stopDaemons(3)
	s.Restore(snapshot)
	restartWith(both.For(both.Newest()).Alone())
	waittest.For(t, rotationTimeout, "the records name the new key", func() bool { return f.state(t).Control.Recipient == both.Newest() })
	if f.WaitServing(servingTimeout); f.Password() != password {
		t.Error("the password has changed")
	}
}

// TestChangeKeyLong rotates the fleet key during a password rotation's grace period. An offline
// node returns with only the new key.
func TestChangeKeyLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	master, old, before := f.master(t), f.Password(), invocations(t, f, 3)
	use, done := rotationClients(t, f, false)
	id, password := beginRotation(t, f, rotationGrace)
	waittest.For(t, rotationTimeout, "the grace has begun", rotationAt(t, f, id, fleet.OperationGrace, ""))
	use(password)
	both, err := f.Key.Renewed()
	errtest.Must(t, err)
	replaceKey(t, f, both)
	away, newest := others(master)[0], both.Newest()
	stopAgent(t, f, away)
	id = submitRotation(t, f, fleet.OperationRekey, fleet.Rotation{Recipient: newest, Without: []string{node(away)}})
	waittest.For(t, rotationTimeout, "it waits for the coordinator", rotationAt(t, f, id, fleet.OperationPending, "does not have the key"))
	stopCoordinator(f)
	f.StartCoordinator(1, nil)
	waittest.For(t, rotationTimeout, "it waits for the agents", rotationAt(t, f, id, fleet.OperationPending, "is missing on"))
	restartAgent(t, f, master)
	restartAgent(t, f, others(master)[1])
	waittest.For(t, rotationTimeout, "all secrets are re-encrypted", rotationAt(t, f, id, fleet.OperationDone, ""))
	if why := rotation.Needed(f.state(t), nil, newest, nil); !strings.Contains(why, "the disk of "+node(away)+" may") {
		t.Errorf("who needs the old key: %q", why)
	}
	replaceKey(t, f, both.For(newest).Alone())
	f.stopDaemons(3)
	if _, err := fenceOn(t, f, master, 0); errors.Is(err, secret.ErrWrongKey) {
		t.Error(err)
	}
	if _, err := fenceOn(t, f, away, 0); !errors.Is(err, secret.ErrWrongKey) {
		t.Errorf("the fence of the node that was away: %v", err)
	}
	f.startDaemons(3)
	finishRotation(t, f, fleet.Rotation{})
	f.WaitServing(servingTimeout)
	t.Log("change kind=key", done())
	if why, n := rotation.Needed(f.state(t), nil, newest, nil), countRestarted(before, invocations(t, f, 3)); why != "" || n != 0 {
		t.Errorf("%d processes were restarted; who needs the old key: %q", n, why)
	}
	checkNoFailedLogins(t, f, redisPort, sentinelPort)
	checkOnlyPassword(t, f, password, old, false)
}
