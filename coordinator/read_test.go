package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// resting returns an idle fleet with every kind of record, including news keys.
func resting(t *testing.T) (f *fixture, session string) {
	t.Helper()
	f = newFixture(t, 0)
	session, err := f.client.CreateSession(t.Context(), "nodes", time.Hour, 0)
	errtest.Must(t, err)
	state := assesstest.Healthy(fleet.Sentinel, 3)
	put := func(key string, record any) {
		b, err := records.Encode(record)
		errtest.Must(t, err)
		f.put(key, b)
	}
	put(f.keys.Spec(), *state.Spec)
	put(f.keys.Control(), *state.Control)
	put(f.keys.Group(assesstest.Group), state.Groups[assesstest.Group])
	for _, key := range []string{f.keys.Secret(assesstest.Group), f.keys.Event("1"), f.keys.Operations()} {
		f.put(key, nil)
	}
	for node, r := range state.Reports {
		put(f.keys.Goal(node), state.Goals[node])
		f.reports(node, session, r.Report, true)
	}
	return f, session
}

// reports writes a report, as a heartbeat unless news is set.
func (f *fixture) reports(node, session string, r fleet.Report, news bool) {
	f.t.Helper()
	if news {
		r.News++
	}
	b, err := records.Encode(r)
	errtest.Must(f.t, err)
	ops := []consul.Op{consul.Lock(f.keys.Report(node), b, session)}
	if news {
		ops = append(ops, consul.Lock(f.keys.News(node), strconv.AppendInt(nil, r.News, 10), session))
	}
	if _, err := f.client.Txn(f.t.Context(), ops...); err != nil {
		f.t.Fatal(err)
	}
}

// atRest runs do with a leader that caches the records in a mirror.
func (f *fixture) atRest(do func(ctx context.Context, wr *writer, entries func() []consul.Entry)) {
	f.t.Helper()
	f.leads(func(ctx context.Context, wr *writer) error {
		wr.source.WatchAll(ctx)
		defer wr.source.Stop()
		all := <-wr.source.Updates()
		state := records.StateOf(assesstest.Fleet, all, wr.now())
		if wr.chooseSource(ctx, all, state); wr.source.Mirror == nil {
			f.t.Fatal("the fleet cannot be at rest")
		}
		do(ctx, wr, func() []consul.Entry { return wr.latest(ctx, nil) })
		return nil
	})
}

// expedite advances the clock by the given duration on every read.
func (wr *writer) expedite(by time.Duration) {
	now := wr.now()
	wr.now = func() time.Time { now = now.Add(by); return now }
}

// TestRestIsTheWhole checks that the mirror matches Consul after every kind of write.
func TestRestIsTheWhole(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(t *testing.T, f *fixture, wr *writer, session string){
		"nothing": func(*testing.T, *fixture, *writer, string) {},
		"a report has new content": func(_ *testing.T, f *fixture, _ *writer, session string) {
			r := f.loadState().Reports["n2"].Report
			r.Problem = "new"
			f.reports("n2", session, r, true)
		},
		"an operator asks for something": func(_ *testing.T, f *fixture, _ *writer, _ string) {
			f.put(f.keys.Operation("r1"), []byte(`{"format":1,"id":"r1"}`))
			f.put(f.keys.Event("2"), []byte("{}"))
		},
		"a part of the spec is written": func(_ *testing.T, f *fixture, _ *writer, _ string) { f.put(f.keys.SpecPart("main/1"), []byte("{}")) },
		"a group is gone": func(t *testing.T, f *fixture, _ *writer, _ string) {
			if _, err := f.client.Txn(t.Context(), consul.Delete(f.keys.Group(assesstest.Group))); err != nil {
				t.Fatal(err)
			}
		},
		"a goal written externally": func(_ *testing.T, f *fixture, _ *writer, _ string) { f.put(f.keys.Goal("n2"), []byte("{}")) },
		"news of many": func(_ *testing.T, f *fixture, _ *writer, session string) {
			for i := range consul.MaxTxnOps {
				node := fmt.Sprintf("m%d", i)
				f.reports(node, session, fleet.Report{Format: fleet.Format, Node: node}, true)
			}
		},
		"the agents' sessions end": func(t *testing.T, f *fixture, _ *writer, session string) {
			errtest.Must(t, f.client.DestroySession(t.Context(), session))
		},
		"a report changes without news": func(_ *testing.T, f *fixture, wr *writer, session string) {
			f.reports("n2", session, fleet.Report{Format: fleet.Format, Node: "n2"}, false)
			wr.expedite(time.Minute)
		},
		"an agent that Consul misses gives a sign of life": func(_ *testing.T, f *fixture, wr *writer, session string) {
			state := f.loadState()
			state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n1", assesstest.ServerID()): {Why: "is lost", Index: 1 << 40}}
			wr.source.Mirror.Expect(state)
			r := state.Reports["n1"].Report
			r.At = r.At.Add(time.Minute)
			f.reports("n1", session, r, false)
			later := wr.now().Add(maxReconcileInterval)
			wr.now = func() time.Time { return later }
		},
		"a manual write right before its own": func(t *testing.T, f *fixture, wr *writer, _ string) {
			f.put(f.keys.Goal("n2"), []byte("{}"))
			errtest.Must(t, wr.writeLabeled(t.Context(), LabelGoals, []consul.Op{consul.Set(f.keys.Goal("n1"), []byte("{}"))}))
			f.waitFor("the watch shows it", func() bool { return !wr.source.Mirror.Unsure() })
			wr.expedite(time.Minute)
		},
		"it writes itself": func(t *testing.T, f *fixture, wr *writer, _ string) {
			err := wr.writeLabeled(t.Context(), LabelGoals, []consul.Op{consul.Set(f.keys.Goal("n1"), []byte("{}")), consul.Create(f.keys.Goal("n9"), nil),
				consul.Delete(f.keys.Goal("n3")), consul.CheckIndex(f.keys.Control(), consul.IndexOf(f.entries(), f.keys.Control()))})
			errtest.Must(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, session := resting(t)
			f.atRest(func(_ context.Context, wr *writer, entries func() []consul.Entry) {
				change(t, f, wr, session)
				var diff string
				f.waitFor("the same records", func() bool {
					without := func(all []consul.Entry) []consul.Entry { // the lease is watched separately
						return slices.DeleteFunc(slices.Clone(all), func(e consul.Entry) bool { return e.Key == f.keys.Lease() })
					}
					got := entries()
					if wr.source.Mirror == nil {
						t.Fatal("the fleet is not at rest any more")
					}
					diff = cmp.Diff(without(f.entries()), without(got))
					return diff == ""
				})
			})
		})
	}
}

// TestSignsOfLifeWakeNobody checks that an unchanged report is not fetched again but still counts
// as fresh.
func TestSignsOfLifeWakeNobody(t *testing.T) {
	t.Parallel()
	f, session := resting(t)
	f.atRest(func(_ context.Context, wr *writer, entries func() []consul.Entry) {
		waittest.For(t, waittest.Limit, "the watches of the mirror and the lease block", func() bool { return f.server.Waiting() > len(wr.source.Mirror.Watches()) })
		for quiet := false; !quiet; { // drain the initial watch results
			select {
			case <-wr.source.Mirror.Changed():
				entries()
			case <-time.After(100 * time.Millisecond):
				quiet = true
			}
		}
		before := consul.IndexOf(entries(), f.keys.Report("n1"))
		r := f.loadState().Reports["n1"].Report
		r.At = r.At.Add(time.Minute)
		f.reports("n1", session, r, false)
		select {
		case <-wr.source.Mirror.Changed():
			t.Error("a heartbeat was signalled as a change")
		case <-time.After(200 * time.Millisecond):
		}
		if now := consul.IndexOf(entries(), f.keys.Report("n1")); now != before {
			t.Errorf("the report was read again: index %d, was %d", now, before)
		}
		later := wr.now().Add(time.Hour)
		state := records.StateOf(assesstest.Fleet, entries(), later)
		read := state.Reports["n1"].Report.At
		wr.source.Mirror.Sign(state)
		if grown := state.Reports["n1"].Report.At.Sub(read); grown < 50*time.Minute || grown > time.Hour {
			t.Errorf("an hour later the report counts as %s newer than it was read", grown)
		}
	})
}

// TestWhatEndsRest checks the anomalies that make the leader watch all records again.
func TestWhatEndsRest(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(t *testing.T, f *fixture, wr *writer, session string){
		"a write that failed": func(_ *testing.T, _ *fixture, wr *writer, _ string) { wr.writeInDoubt = true },
		"a report that was removed manually": func(t *testing.T, f *fixture, wr *writer, _ string) {
			if _, err := f.client.Txn(t.Context(), consul.Delete(f.keys.Report("n1"))); err != nil {
				t.Fatal(err)
			}
			wr.expedite(time.Minute)
		},
		"an unexpected agent of an older release": func(_ *testing.T, f *fixture, wr *writer, session string) {
			f.reports("n9", session, fleet.Report{Format: fleet.Format, Node: "n9"}, false)
			wr.expedite(time.Minute)
		},
		"an own write that Consul never shows": func(_ *testing.T, f *fixture, wr *writer, _ string) {
			key := f.keys.Goal("n1")
			wr.source.Mirror.Wrote([]consul.Op{consul.Set(key, nil)}, []consul.Entry{{Key: key, Index: 1 << 40}}, wr.now().Add(-mirror.CatchUp))
		},
		"Consul went back": func(t *testing.T, f *fixture, wr *writer, _ string) {
			saved := f.server.Snapshot()
			f.put(f.keys.Spec(), []byte("{}"))
			f.waitFor("the spec is read", func() bool {
				return consul.IndexOf(wr.latest(t.Context(), nil), f.keys.Spec()) == consul.IndexOf(f.entries(), f.keys.Spec())
			})
			// Wait until all watches, including the lease's, are blocked again. A restore
			// interrupts only pending queries.
			f.waitFor("all watches wait", func() bool { return f.server.Waiting() == len(wr.source.Mirror.Watches())+1 })
			f.server.Restore(saved)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, session := resting(t)
			f.atRest(func(_ context.Context, wr *writer, entries func() []consul.Entry) {
				change(t, f, wr, session)
				f.waitFor("everything is watched again", func() bool { entries(); return wr.source.Mirror == nil })
				if all := <-wr.source.Updates(); len(all) < 12 {
					t.Errorf("%d records", len(all))
				}
			})
		})
	}
}

// TestWhoIsNotAtRest checks that the mirror is not used if it could miss a change.
func TestWhoIsNotAtRest(t *testing.T) {
	t.Parallel()
	f, _ := resting(t)
	all := f.entries()
	now := records.StateOf(assesstest.Fleet, all, time.Now()).Reports["n1"].Report.At
	old := func(alive bool) func(*consul.Entry) bool { // simulates a downgraded agent
		return func(e *consul.Entry) bool {
			if e.Key == f.keys.Report("n1") {
				e.Value = []byte(strings.Replace(string(e.Value), `"news":1`, `"older":1`, 1))
				if !alive {
					e.Session = ""
				}
			}
			return true
		}
	}
	without := func(prefix string) func(*consul.Entry) bool {
		return func(e *consul.Entry) bool { return !strings.HasPrefix(e.Key, prefix) }
	}
	for _, c := range []struct {
		name string
		keep func(*consul.Entry) bool
		edit func(state *fleet.State, wr *writer)
		rest bool
	}{
		{"a fleet as it should be", without("none"), nil, true},
		{"an agent of an older release", old(true), nil, false},
		{"one that may come back", old(false), nil, false},
		{"one that is permanently offline", old(false), func(state *fleet.State, _ *writer) { state.Now = state.Now.Add(2 * time.Hour) }, true},
		{"news that no report knows", without(f.keys.News("n1")), nil, false},
		{"a node that has not come yet", without(f.keys.Report("n3")), nil, true},
		{"an empty prefix (K4)", without(f.keys.Operations()), nil, false},
		{"an agent that Consul misses", without("none"), func(state *fleet.State, _ *writer) {
			state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n1", assesstest.ServerID()): {Why: "is lost", Index: 1 << 40}}
		}, true},
		{"nothing may be written", without("none"), func(_ *fleet.State, wr *writer) { wr.halted = "a stranger" }, false},
		{"Consul was restored, and an agent has not reported since", without("none"), func(_ *fleet.State, wr *writer) { wr.epochs.restored = 1 << 40 }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var entries []consul.Entry
			for _, e := range all {
				if c.keep(&e) {
					entries = append(entries, e)
				}
			}
			state, wr := records.StateOf(assesstest.Fleet, entries, now), &writer{term: (&daemon{keys: f.keys, client: f.client, now: time.Now}).newTerm(nil)}
			if c.edit != nil {
				c.edit(&state, wr)
			}
			wr.chooseSource(t.Context(), entries, state)
			defer wr.source.Stop()
			if got := wr.source.Mirror != nil; got != c.rest {
				t.Errorf("got %v, want %v", got, c.rest)
			}
		})
	}
}

// TestNoMirrorWhileWritesFail guards against a busy loop: a new mirror's initial results would
// retry the failed write immediately, rereading all records each time.
func TestNoMirrorWhileWritesFail(t *testing.T) {
	t.Parallel()
	f, _ := resting(t)
	f.leads(func(ctx context.Context, wr *writer) error {
		wr.source.WatchAll(ctx)
		defer wr.source.Stop()
		for _, wr.writeInDoubt = range []bool{true, false} {
			failed := wr.writeInDoubt
			if _, err := wr.reconcile(ctx, f.entries()); err != nil {
				return err
			}
			if (wr.source.Mirror == nil) != failed {
				t.Errorf("a write had failed: %t; there is a mirror: %t", failed, wr.source.Mirror != nil)
			}
		}
		return nil
	})
}
