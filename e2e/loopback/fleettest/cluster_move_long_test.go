//go:build long

package fleettest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

var errMoveInterrupted = errors.New("cut by the test")

// moveEngines runs a test on the installed engine, and with REDFLEET_FULL=1 on the newest ones too.
func moveEngines(t *testing.T, test func(t *testing.T, engine string)) {
	t.Helper()
	t.Parallel()
	engines := []string{""}
	if Full() {
		engines = append(engines, "redis-7.4.7", "redis-8.8.0", "valkey-9.1.0")
	}
	for _, engine := range engines {
		t.Run("on-"+engine, func(t *testing.T) { test(t, engine) })
	}
}

func (r *moveRig) kill(id string) error {
	member, _, _ := r.layout.Member(id)
	n, _ := strconv.Atoi(member.Node[1:])
	return r.Units(n).Kill(r.t.Context(), member.Instance("main"))
}

func (r *moveRig) restartAgent(id string) {
	member, _, _ := r.layout.Member(id)
	n, _ := strconv.Atoi(member.Node[1:])
	r.must(r.agents[member.Node].Stop())
	r.agents[member.Node] = r.StartAgent(n, nil)
}

// failOver promotes the replica of master.
func (r *moveRig) failOver(master string) {
	r.t.Helper()
	successor := slotmove.Followers(r.runner(nil).Views(r.t.Context()), master)[0]
	r.must(r.send(successor, "CLUSTER", "FAILOVER", "TAKEOVER").Err())
	waittest.NoError(r.t, failoverTimeout, func() error {
		if !slices.Contains(slotmove.Followers(r.runner(nil).Views(r.t.Context()), successor), master) {
			return errors.New("the old master does not follow the new one")
		}
		return nil
	})
}

// TestClusterMoveInterruptedLong interrupts the job or restarts both masters' agents at each step, while a
// client writes.
func TestClusterMoveInterruptedLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		r := newMoveRig(t, engine, 10_000)
		for _, label := range clusterjobs.MoveLabels()[:6] {
			for _, point := range []effect.Point{effect.Before, effect.After} {
				request, from, to := r.nextMove(80)
				stop := r.startCounters(request.Moves[0].Slots, 10, 2000)
				hook, reached := moveAt(label, point, func() error {
					if point == effect.After {
						r.restartAgent(from.Myself)
						r.restartAgent(to.Myself)
					}
					return errMoveInterrupted
				})
				if err := r.runJob(t.Context(), request, hook); !errors.Is(err, errMoveInterrupted) || !*reached {
					t.Fatalf("%s %s: %v", point, label, err)
				}
				r.runJobs(request, nil)
				stop()
				r.check(request)
			}
		}
		// A coordinator that has lost its lease does nothing more.
		request, _, _ := r.nextMove(80)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		hook, _ := moveAt(clusterjobs.LabelSlotImport, effect.Before, func() error { cancel(); return nil })
		if err := r.runJob(ctx, request, hook); !errors.Is(err, context.Canceled) {
			t.Errorf("without its lease: %v", err)
		}
		r.checkSlotsClosed()
	})
}

// TestClusterMoveKilledLong kills the source or the target after each step and leaves recovery to
// its agent.
func TestClusterMoveKilledLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		for i, who := range []string{"source", "target"} {
			t.Run(who, func(t *testing.T) {
				t.Parallel()
				r := newMoveRig(t, engine, 10_000)
				for _, label := range clusterjobs.MoveLabels()[:6] {
					request, from, to := r.nextMove(80)
					hook, reached := moveAt(label, effect.After, func() error { return r.kill([]string{from.Myself, to.Myself}[i]) })
					began := time.Now()
					r.runJobs(request, hook)
					t.Logf("killed after %s: finished in %s", label, time.Since(began))
					if r.check(request); !*reached {
						t.Errorf("%s was not reached", label)
					}
				}
			})
		}
	})
}

// TestClusterMoveHalfwayLong interrupts a job and disturbs the cluster before the next one.
func TestClusterMoveHalfwayLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		r := newMoveRig(t, engine, 10_000)
		type sides struct {
			from, to string
			slots    fleet.Slots
		}
		disown := func(s sides) {
			for _, v := range r.runner(nil).Views(t.Context()) {
				r.send(v.Myself, "CLUSTER", "DELSLOTS", s.slots[0].First)
			}
			r.send(s.from, "CLUSTER", "DELSLOTS", s.slots[0].First)
		}
		for _, c := range []struct {
			name  string
			after effect.Label
			then  func(sides)
		}{
			{"the source fails over", clusterjobs.LabelSlotKeys, func(s sides) { r.failOver(s.from) }},
			{"the target fails over", clusterjobs.LabelSlotKeys, func(s sides) { r.failOver(s.to) }},
			{"both fail over", clusterjobs.LabelSlotKeys, func(s sides) { r.failOver(s.from); r.failOver(s.to) }},
			{"the target has an old copy", clusterjobs.LabelSlotImport, func(s sides) {
				key := moveKeys("twice-", s.slots.Lowest(1), 1)[0]
				r.put(map[string]string{key: "seen"})
				r.must(r.send(s.to, "ASKING", ";", "SET", key, "old").Err())
			}},
			{"an unowned slot with keys on the source", clusterjobs.LabelSlotEpoch, func(s sides) {
				r.put(map[string]string{moveKeys("left-", s.slots.Lowest(1), 1)[0]: "left"})
				disown(s)
			}},
			{"the source has keys of a slot that it gave", clusterjobs.LabelSlotGive, func(s sides) {
				keys := moveKeys("astray-", s.slots.Lowest(1), 2)
				r.put(map[string]string{keys[0]: "seen"})
				r.must(r.send(s.from, "CLUSTER", "SETSLOT", s.slots[0].First, "IMPORTING", s.to).Err())
				for _, key := range keys {
					r.must(r.send(s.from, "ASKING", ";", "SET", key, "astray").Err())
				}
				r.want[keys[1]] = "astray"
			}},
		} {
			t.Log(c.name)
			request, from, to := r.nextMove(80)
			r.put(map[string]string{moveKeys("first-", request.Moves[0].Slots.Lowest(1), 1)[0]: c.name})
			hook, _ := moveAt(c.after, effect.After, func() error { return errMoveInterrupted })
			if err := r.runJob(t.Context(), request, hook); !errors.Is(err, errMoveInterrupted) {
				t.Fatal(err)
			}
			r.masters()
			c.then(sides{from.Myself, to.Myself, request.Moves[0].Slots})
			request.ByKeys = false
			r.finish(request, nil)
		}

		// MoveKeys completes or reverts open slots.
		for _, back := range []bool{false, true} {
			request, from, to := r.nextMove(10)
			hook, _ := moveAt(clusterjobs.LabelSlotKeys, effect.After, func() error { return errMoveInterrupted })
			if err := r.runJob(t.Context(), request, hook); !errors.Is(err, errMoveInterrupted) {
				t.Fatal(err)
			}
			if m := &request.Moves[0]; back {
				from, to, m.From, m.To = to, from, m.To, m.From
			}
			r.must(r.runner(nil).MoveKeys(t.Context(), request.Moves[0].Slots, from.Myself, to.Myself))
			r.checkSlotsClosed()
			r.finish(request, nil)
		}
	})
}

// TestClusterMoveRefusedLong checks that keys that cannot be moved stay reachable, and move after
// the suggested fix.
func TestClusterMoveRefusedLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		r := newMoveRig(t, engine, 10_000)
		for _, agent := range r.agents {
			r.must(agent.Stop()) // they would undo the settings
		}
		for _, s := range r.layout.Shards {
			r.must(r.client.Del(t.Context(), fleet.ProbeKey(s.Probe)).Err()) // the agents had not removed these yet
		}
		noise := make([]byte, 2<<20)
		_, _ = rand.Read(noise)
		for _, c := range []struct {
			setting, low, high string
			// late applies the setting once the slots are open.
			late    bool
			message string
		}{
			{"proto-max-bulk-len", "1mb", "512mb", false, "raise proto-max-bulk-len"},
			{"client-query-buffer-limit", "1mb", "1gb", false, "client-query-buffer-limit"},
			{"maxmemory", "1", "0", false, "maxmemory"},
			{"maxmemory", "1", "0", true, "is out of memory"},
			{"proto-max-bulk-len", "1mb", "512mb", true, "raise proto-max-bulk-len"},
		} {
			request, _, to := r.nextMove(80)
			// The first slot is empty, and is handed over; the next one has only the key that does not fit.
			two := request.Moves[0].Slots.Lowest(2)
			big := moveKeys("big-", two.Without(two.Lowest(1)), 1)[0]
			for key := range r.want {
				if two.Has(fleet.SlotOf(key)) {
					r.must(r.client.Del(t.Context(), key).Err())
					delete(r.want, key)
				}
			}
			r.put(map[string]string{big: string(noise)})
			lower := func() error {
				return r.send(to.Myself, "CONFIG", "SET", c.setting, c.low, "maxmemory-policy", "noeviction").Err()
			}
			hook, _ := moveAt(clusterjobs.LabelSlotExport, effect.After, lower)
			if !c.late {
				r.must(lower())
			}
			err := r.runJob(t.Context(), request, hook)
			if t.Log(err); err == nil || !strings.HasPrefix(err.Error(), slotmove.ErrCannot.Error()+": ") || !strings.Contains(err.Error(), c.message) || strings.Contains(err.Error(), r.pw.Reveal()) {
				t.Fatalf("%+v: %v", c, err)
			}
			r.checkSlotsClosed()
			r.checkReachable()
			r.must(r.send(to.Myself, "CONFIG", "SET", c.setting, c.high).Err())
			r.finish(request, nil)
		}
	})
}

// TestClusterMoveEmptiesLong moves all slots of a shard, throttled at first, including a 50 MB
// value and a function.
func TestClusterMoveEmptiesLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		r := newMoveRig(t, engine, 10_000, slowDetection)
		masters := r.masters()
		r.layout.Shards[2].Leaves = true
		prove := func() error {
			_, err := r.runner(nil).Do(t.Context(), operation.Job{Task: operation.TaskProveEmpty})
			return err
		}
		if err := prove(); err == nil || !strings.Contains(err.Error(), "shard 3 still has slots") {
			t.Errorf("with its slots: %v", err)
		}
		all := masters[3].Self().Slots
		r.put(map[string]string{moveKeys("big-", all.Without(all.Lowest(5000)), 1)[0]: strings.Repeat(rand.Text(), 2<<20)})
		r.must(r.send(masters[3].Myself, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)").Err())
		request := &fleet.ClusterOperation{KeysPerSecond: 200, Moves: []fleet.SlotMove{{Slots: all.Lowest(2000), From: 3, To: 1}, {Slots: all.Without(all.Lowest(2000)), From: 3, To: 2}}}
		r.must(r.runJob(t.Context(), request, nil))
		r.checkSlotsClosed()
		p := request.Progress
		if p.Keys == 0 || float64(p.Keys) > 201*p.Took.Std().Seconds() || p.Slots == 0 || p.Of != all.Count() || p.KeysOf < 3000 || p.KeysOf > 3700 || p.Bytes == 0 || p.Left < p.Took {
			t.Errorf("after one job at 200 keys a second: %+v", p)
		}
		request.KeysPerSecond = 0
		r.finish(request, nil)
		if n, err := r.send(r.masters()[2].Myself, "FCALL", "one", 0).Int(); n != 1 {
			t.Errorf("the function did not follow its keys: %v", err)
		}
		r.must(prove())
		masters = r.masters()
		key := moveKeys("astray-", all.Lowest(1), 1)[0]
		r.must(r.send(masters[3].Myself, "CLUSTER", "SETSLOT", all[0].First, "IMPORTING", masters[1].Myself).Err())
		r.must(r.send(masters[3].Myself, "ASKING", ";", "SET", key, "x").Err())
		r.must(r.send(masters[3].Myself, "CLUSTER", "SETSLOT", all[0].First, "STABLE").Err())
		if err := prove(); err == nil || !strings.Contains(err.Error(), "still has 1 key ") {
			t.Errorf("with a key: %v", err)
		}
	})
}

// TestClusterMoveBusyLong moves slots under at least 50,000 writes per second, or as many as the
// host allows.
func TestClusterMoveBusyLong(t *testing.T) {
	moveEngines(t, func(t *testing.T, engine string) {
		keys, slots, rate := 20_000, 1024, 50_000
		if Full() {
			keys, slots, rate = 100_000, 4096, 80_000
		}
		r := newMoveRig(t, engine, keys)
		request, _, _ := r.nextMove(slots)
		request.ByKeys = false
		atOnce := 1000
		if strings.HasPrefix(engine, fleet.EngineValkey) {
			atOnce = 250 // hazard E5
		}
		stop := r.startCounters(request.Moves[0].Slots, atOnce, rate)
		r.runJobs(request, nil)
		t.Logf("%d slots moved in %s under %.0f writes a second", request.Progress.Slots, request.Progress.Took, stop())
		r.check(request)
	})
}

// TestClusterMoveAtomicLong checks that atomic slot migration is used if the engine has it, opens no
// slots, and falls back to moving keys if it fails.
func TestClusterMoveAtomicLong(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			r := newMoveRig(t, engine, 10_000)
			run := func(name string, byKeys bool, then func(from, to nodesconf.View) error) {
				request, from, to := r.nextMove(200)
				request.ByKeys = false
				passed := map[effect.Label]int{}
				hook, reached := moveAt(clusterjobs.LabelSlotAtomic, effect.After, func() error { return then(from, to) })
				r.finish(request, func(ctx context.Context, l effect.Label, at effect.Point) error {
					passed[l]++
					return hook(ctx, l, at)
				})
				if t.Logf("%s: %v in %s", name, passed, request.Progress.Took); !*reached || byKeys != (passed[clusterjobs.LabelSlotKeys] > 0) {
					t.Errorf("%s: it passed %v", name, passed)
				}
			}
			run("undisturbed", false, func(_, _ nodesconf.View) error { return nil })
			run("cut", false, func(_, _ nodesconf.View) error { return errMoveInterrupted })
			run("source killed", false, func(from, _ nodesconf.View) error { return r.kill(from.Myself) })
			run("target killed", false, func(_, to nodesconf.View) error { return r.kill(to.Myself) })
			if !Full() {
				return
			}
			// An hour-long snapshot blocks the fork that each task needs.
			_, from, _ := r.nextMove(1)
			r.must(r.send(from.Myself, "CONFIG", "SET", "rdb-key-save-delay", 1_000_000, ";", "BGSAVE").Err())
			defer r.send(from.Myself, "FLUSHALL") // stops the child, which a kill would orphan
			run("tasks that never end", true, func(_, _ nodesconf.View) error { return nil })
		})
	}
}

// TestClusterMoveCoordinatorsLong runs one operation across seven coordinators while a client
// writes. All but the last are killed, each after a different step.
func TestClusterMoveCoordinatorsLong(t *testing.T) {
	t.Parallel()
	r := newMoveRig(t, "", 10_000)
	r.LeaseTTL = shortLeaseTTL
	request, _, _ := r.nextMove(500)
	stop := r.startCounters(request.Moves[0].Slots, 10, 500)
	asked := newOperation(fleet.OperationReshard)
	asked.Cluster = *request
	submit(t, r.Fleet, asked)
	ctx, cancel := context.WithTimeout(t.Context(), 3*failoverTimeout)
	defer cancel()
	config := r.coordinatorConfig(1)
	for _, label := range clusterjobs.MoveLabels()[:6] {
		process, err := (&killedProcess{f: r.Fleet, ctx: ctx}).start(killPlan{Coordinator: &config, Label: label, At: effect.After})
		r.must(err)
		if err := errors.Join(wantKilled(process.Wait()), ctx.Err()); err != nil {
			t.Fatalf("%s: %v", label, err)
		}
	}
	r.StartCoordinator(1, nil)
	if done := waitOperation(t, r.Fleet, asked.ID, failoverTimeout, func(op fleet.Operation) bool { return op.Phase == fleet.OperationDone }); done.Refused {
		t.Fatal(done.Outcome)
	}
	stop()
	r.check(request)
}

// TestClusterMoveSizesLong checks that a move that would cause a failover or evictions is refused
// during planning, before its first key, and in later batches.
func TestClusterMoveSizesLong(t *testing.T) {
	r := newMoveRig(t, "", 1000)
	for _, agent := range r.agents {
		r.must(agent.Stop()) // they would undo the settings
	}
	for _, s := range r.layout.Shards {
		r.must(r.client.Del(t.Context(), fleet.ProbeKey(s.Probe)).Err())
	}
	refused := func(err error, message string) {
		t.Helper()
		if !errors.Is(err, slotmove.ErrCannot) || !strings.Contains(err.Error(), message) {
			t.Fatalf("%v, want a refusal with %q", err, message)
		}
		r.checkSlotsClosed()
		r.checkReachable()
	}
	refusedEarly := func(request *fleet.ClusterOperation, message string) {
		t.Helper()
		_, err := r.runner(nil).Preflight(t.Context(), *request, time.Minute)
		refused(err, message)
		if refused(r.runJob(t.Context(), request, nil), message); request.Progress.Slots > 0 {
			t.Fatalf("slots have moved: %+v", request.Progress)
		}
		later := *request
		later.Progress.Keys = 1 // only the check of each batch is left
		refused(r.runJob(t.Context(), &later, nil), message)
	}

	t.Log("a collection that is too large")
	request, _, _ := r.nextMove(200)
	slots := request.Moves[0].Slots
	big, noise := moveKeys("big-", slots.Without(slots.Lowest(199)), 1)[0], strings.Repeat(rand.Text(), 1<<16)
	for i := range 50 {
		r.must(r.client.HSet(t.Context(), big, fmt.Sprint(i), noise).Err())
	}
	refusedEarly(request, `"`+big+`"`)
	r.must(r.client.Del(t.Context(), big).Err())
	r.finish(request, nil)

	t.Log("a target that is slower than expected")
	request, _, to := r.nextMove(1)
	big = moveKeys("slow-", request.Moves[0].Slots, 1)[0]
	r.put(map[string]string{big: noise})
	hook, _ := moveAt(clusterjobs.LabelSlotKeys, effect.Before, func() error { return r.send(to.Myself, "CLIENT", "PAUSE", 2000, "WRITE").Err() })
	refused(r.runJob(t.Context(), request, hook), slotmove.ErrTimeout.Error()+`: key "`+big+`"`)
	r.finish(request, nil)

	t.Log("a target that would evict")
	request, _, to = r.nextMove(1000)
	values := map[string]string{}
	for _, key := range moveKeys("cached-", request.Moves[0].Slots, 500) {
		values[key] = noise[:10_000]
	}
	r.put(values)
	in, err := r.At(to.Self().Addr).Observe(t.Context())
	r.must(err)
	r.must(r.send(to.Myself, "CONFIG", "SET", "maxmemory", in.UsedMemory+3<<20, "maxmemory-policy", "allkeys-lru").Err())
	refusedEarly(request, "--allow-eviction")
	request.AllowEviction = true
	if r.runJobs(request, nil); request.Progress.Evicted == 0 {
		t.Errorf("no evictions were counted: %+v", request.Progress)
	}
}
