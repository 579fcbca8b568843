package groupview

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// fixture is a Publisher that holds the lease of a fleet with groups main1 and main2.
type fixture struct {
	*Publisher
	t        *testing.T
	stand    *devconsultest.Server
	state    fleet.State
	reported []consul.Entry
	// cut, if set, is called before and after each effect.
	cut effect.Hook
}

func withPublisher(t *testing.T, do func(f *fixture)) {
	t.Helper()
	stand, client := devconsultest.Connect(t, devconsul.Options{})
	f := &fixture{t: t, stand: stand, state: assesstest.Many(2)}
	f.state.Services = nil
	keys, log := fleet.KeysOf(assesstest.Fleet), logrus.New()
	log.SetOutput(io.Discard)
	once, done := context.WithCancel(t.Context())
	defer done()
	err := client.Lease(keys.Lease(), "c1", time.Minute, 0).Run(once, func(_ context.Context, held *consul.Held) error {
		defer done()
		f.Publisher = New(Options{Client: client, Held: held, Keys: keys, Name: "c1", Log: log, Effects: effect.New(func(ctx context.Context, l effect.Label, at effect.Point) error {
			if f.cut == nil {
				return nil
			}
			return f.cut(ctx, l, at)
		})})
		do(f)
		return nil
	})
	if f.Publisher == nil {
		t.Fatal(err)
	}
}

// try runs one round on the current records, as if the watch had fired.
func (f *fixture) try() error {
	f.Update(Records{State: f.state, Entries: f.reported})
	f.changed = true
	return f.round(f.t.Context())
}

// work calls try and returns the per-group keys that were written or deleted.
func (f *fixture) work() (touched []string) {
	f.t.Helper()
	before := f.indexes()
	errtest.Must(f.t, f.try())
	for key, index := range f.indexes() {
		if before[key] != index {
			touched = append(touched, key)
		}
		delete(before, key)
	}
	for key := range before {
		touched = append(touched, key)
	}
	slices.Sort(touched)
	return slices.DeleteFunc(touched, func(key string) bool { return key == "" })
}

func (f *fixture) list(prefix string) []consul.Entry {
	f.t.Helper()
	entries, err := f.Client.List(f.t.Context(), prefix)
	errtest.Must(f.t, err)
	return entries
}

func (f *fixture) indexes() map[string]uint64 {
	out := map[string]uint64{}
	for _, e := range f.list(f.Keys.GroupPrefixes()) {
		out[strings.TrimPrefix(e.Key, f.Keys.GroupPrefixes())] = e.Index
	}
	return out
}

func (f *fixture) put(ops ...consul.Op) {
	f.t.Helper()
	if _, err := f.Client.Txn(f.t.Context(), ops...); err != nil {
		f.t.Fatal(err)
	}
}

// failover returns the submission of a switchover.
func (f *fixture) failover(group, from string) []byte {
	f.t.Helper()
	op := fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{group}, Node: from}
	value, err := records.Encode(fleet.Submission{Format: fleet.Format, Term: f.Held.Session(), Request: &op})
	errtest.Must(f.t, err)
	return value
}

// unanswered returns the entries in the inbox of main1 that are not receipts.
func (f *fixture) unanswered() []consul.Entry {
	return slices.DeleteFunc(f.list(f.Keys.Submission("main1", "")), func(e consul.Entry) bool {
		receipt, err := records.Decode[fleet.Receipt](e.Key, e.Value)
		return err == nil && (receipt.Request != "" || receipt.Refused != "")
	})
}

// sameVerdict checks that the per-group and fleet records yield the same assessment.
func (f *fixture) sameVerdict(group string) fleet.Assessment {
	f.t.Helper()
	s, err := records.LoadGroupState(f.t.Context(), f.Client, assesstest.Fleet, group, f.state.Now)
	errtest.Must(f.t, err)
	s.State.Services = nil
	got := assess.Fleet(s.State)
	if diff := cmp.Diff([]fleet.Assessment{assess.Group(f.state, group)}, got, cmpopts.IgnoreFields(fleet.Check{}, "AgeS")); diff != "" {
		f.t.Fatal(diff)
	}
	return got[0]
}

func (f *fixture) report(node string, edit func(*fleet.ReportRecord)) {
	assesstest.Edit(f.state, node, edit)
}

// TestOnlyWhatChangesIsFiled checks that per-group records are written only when the group changes,
// and yield the same assessment as the fleet records.
func TestOnlyWhatChangesIsFiled(t *testing.T) {
	t.Parallel()
	one := []string{"main1/records"}
	later := func(f *fixture, by time.Duration, but string) {
		f.state.Now = f.state.Now.Add(by)
		for node := range f.state.Reports {
			if node != but {
				f.report(node, func(r *fleet.ReportRecord) { r.Report.At, r.Index = r.Report.At.Add(by), r.Index+100 })
			}
		}
	}
	for name, c := range map[string]struct {
		change  func(f *fixture)
		written []string
		well    bool
	}{
		"nothing":                  {func(*fixture) {}, nil, true},
		"an hour of signs of life": {func(f *fixture) { later(f, time.Hour, "") }, nil, true},
		"they end on one node":     {func(f *fixture) { later(f, time.Hour, "m1n2") }, one, false},
		"a plan for others": {func(f *fixture) {
			f.state.Control = &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: 99}
		}, nil, true},
		"Consul has an older plan": {func(f *fixture) {
			f.state.Control = &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: 1}
		}, []string{"main1/records", "main2/records"}, false},
		"an agent is gone": {func(f *fixture) { f.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, one, false},
		"a clock is ahead": {func(f *fixture) {
			f.report("m1n1", func(r *fleet.ReportRecord) { r.Report.At = f.state.Now.Add(time.Hour) })
		}, one, false},
		"Consul's checks miss an agent": {func(f *fixture) {
			f.state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("m1n1", f.state.Reports["m1n1"].Report.Instances[0].ID): {Why: "is lost to Consul", Index: 1 << 20}}
		}, one, false},
		"an event": {func(f *fixture) {
			f.reported = []consul.Entry{{Key: f.Keys.Event("1"), Value: []byte(`{"group":"main1"}`)}, {Key: f.Keys.Event("2"), Value: []byte("no event")}}
		}, []string{"main1/events"}, true},
		"deleted externally": {func(f *fixture) { f.put(consul.Delete(f.Keys.GroupView("main1"))) }, one, true},
		"stray keys are added": {func(f *fixture) {
			f.put(consul.Set(f.Keys.GroupPrefix("main1")+"x", nil), consul.Set(f.Keys.GroupView("x"), nil))
		}, []string{"main1/x", "x/records"}, true},
		"the other group is gone": {func(f *fixture) {
			spec := f.state.Spec.Of(f.state.Spec.Spec.Groups[0])
			f.state.Spec, f.state.Groups = &spec, map[string]fleet.Group{"main1": f.state.Groups["main1"]}
		}, []string{".routes/main2", "main2/events", "main2/records"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPublisher(t, func(f *fixture) {
				for node := range f.state.Reports {
					f.report(node, func(r *fleet.ReportRecord) { r.Index, r.ChangeIndex = 5, 5 })
				}
				f.work()
				c.change(f)
				if diff := cmp.Diff(c.written, f.work(), cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
				if a := f.sameVerdict("main1"); assess.Verified(a) != c.well {
					t.Errorf("the group is %s: %s", a.State, a.Reason)
				}
			})
		})
	}
}

// TestAGroupThatFormsIsFiledSeldom checks that writes for a forming group are throttled, except on
// entering or leaving the serving phase.
func TestAGroupThatFormsIsFiledSeldom(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		for i, step := range []struct {
			phase  fleet.Phase
			after  time.Duration
			stored bool
		}{
			{fleet.PhaseStarting, 0, true}, {fleet.PhaseVerifying, formingInterval - 1, false}, {fleet.PhaseVerifying, 1, true},
			{fleet.PhaseStarting, 1, false}, {fleet.PhaseServing, 1, true}, {fleet.PhaseStarting, 1, true},
		} {
			rec := f.state.Groups["main1"]
			rec.Phase, f.state.Now = step.phase, f.state.Now.Add(step.after)
			f.state.Groups["main1"] = rec
			if stored := slices.Contains(f.work(), "main1/records"); stored != step.stored {
				t.Errorf("step %d: filed %t", i, stored)
			}
		}
	})
}

// TestGroupRecordsMentionNoOtherGroup checks that per-group records contain no passwords, even
// encrypted, and nothing about other groups on the same nodes.
func TestGroupRecordsMentionNoOtherGroup(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		f.state.Spec.Passwords = map[string]string{"main1": "sealed", "main2": "sealed"}
		goal := f.state.Goals["m1n1"]
		goal.Instances = slices.Concat(goal.Instances, f.state.Goals["m2n1"].Instances)
		f.state.Goals["m1n1"] = goal
		f.report("m1n1", func(r *fleet.ReportRecord) {
			r.Report.Instances, r.Report.Foreign = slices.Concat(r.Report.Instances, f.state.Reports["m2n1"].Report.Instances), []fleet.Unmanaged{{Unit: "main2.service"}}
		})
		f.state.Operations = map[string]fleet.Operation{}
		for _, id := range strings.Fields("1 2 3 4 5 6 7 8") {
			op := operation.New(id, "ops", f.state.Now, fleet.OperationSettings, []string{"main1", "main2"})
			if op = operation.Upon(*f.state.Spec, *f.state.Spec, op); id != "1" {
				op.Phase, op.Outcome = fleet.OperationDone, "the servers of main1, main2 have their new settings"
			}
			f.state.Operations[id] = op
		}
		f.state.Operations["9"] = fleet.Operation{ID: "9", Groups: []string{"main1"}, Phase: fleet.OperationPending, Waits: "waits for 8 (main1, main2 get settings)"}
		f.reported = []consul.Entry{{Key: f.Keys.Event("1"), Value: []byte(`{"group":"main2,main1","what":"paused: main1, main2 get settings"}`)}, {Key: f.Keys.Event("2"), Value: []byte(`{"group":"main2"}`)}}
		f.work()
		dir := f.list(f.Keys.GroupPrefix("main1"))
		for _, e := range dir {
			if text := string(e.Value); strings.Contains(text, "main2") || strings.Contains(text, "sealed") {
				t.Errorf("%s: %s", e.Key, text)
			}
		}
		var v fleet.GroupView
		ids := ""
		errtest.Must(t, json.Unmarshal(dir[1].Value, &v))
		for _, op := range v.Operations {
			ids += op.ID
		}
		if events := records.Events(f.Keys, "main1", dir); ids != "1456789" || len(events) != 1 || !strings.HasPrefix(events["1"].What, "paused") {
			t.Errorf("the requests %s, the events %v", ids, events)
		}
	})
}

// TestFiledAgainAfterARestore checks that records are rewritten after a Consul restore, even if the
// publisher writes before its watch fires.
func TestFiledAgainAfterARestore(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		f.work()
		saved := f.stand.Snapshot()
		f.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false })
		f.work()
		f.stand.Restore(saved)
		f.report("m2n1", func(r *fleet.ReportRecord) { r.Alive = false })
		if err := f.try(); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the first write: %v", err)
		}
		f.work()
		f.sameVerdict("main1")
		f.sameVerdict("main2")
		if f.back = true; len(f.work()) > 0 {
			t.Error("all is filed again, although Consul has only forgotten a key that was removed")
		}
	})
}

// TestGroupRecordsWithoutALeader checks that per-group records expire with the coordinator's lease.
func TestGroupRecordsWithoutALeader(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		load := func(group string) (unkept *records.UnmaintainedError, out bool) {
			_, err := records.LoadGroupState(t.Context(), f.Client, assesstest.Fleet, group, f.state.Now)
			errors.As(err, &unkept)
			return unkept, errors.Is(err, consul.ErrUnavailable)
		}
		f.work()
		if unkept, out := load("other"); unkept == nil || !unkept.Empty || out {
			t.Errorf("a group that is not there: %v", unkept)
		}
		errtest.Must(t, f.Client.DestroySession(t.Context(), f.Held.Session()))
		if unkept, out := load("main1"); unkept == nil || !out {
			t.Errorf("after the lease: %v", unkept)
		}
		f.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false })
		if err := f.try(); !errors.Is(err, consul.ErrLeaseLost) {
			t.Errorf("a write after the lease: %v", err)
		}
	})
}

// TestAGroupTooLargeForItsRecords checks that an oversized group gets an error record and does not
// block other groups.
func TestAGroupTooLargeForItsRecords(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		f.report("m1n1", func(r *fleet.ReportRecord) { r.Report.Problem = strings.Repeat("x", consul.MaxTxnBytes) })
		f.work()
		f.sameVerdict("main2")
		if _, err := records.LoadGroupState(t.Context(), f.Client, assesstest.Fleet, "main1", f.state.Now); err == nil || !strings.Contains(err.Error(), "too many nodes") {
			t.Error(err)
		}
	})
}

func TestOneGroupsRecordsDelayNoOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		harm  func(f *fixture)
		fails bool
	}{
		"a long history": {harm: func(f *fixture) {
			for _, id := range strings.Fields("1 2 3 4") {
				f.reported = append(f.reported, consul.Entry{Key: f.Keys.Event(id), Value: []byte(`{"group":"main1","why":"` + strings.Repeat("<", maxTxnBytes/8) + `"}`)})
			}
		}},
		"a long name": {harm: func(f *fixture) {
			f.put(consul.Set(f.Keys.Submission("main1", strings.Repeat("<", maxTxnBytes/5)), nil))
		}},
		"a key that cannot be locked": {fails: true, harm: func(f *fixture) {
			session, err := f.Client.CreateSession(t.Context(), "other", time.Minute, time.Minute)
			f.put(consul.Lock(f.Keys.GroupView("main1"), nil, session))
			if err = errors.Join(err, f.Client.DestroySession(t.Context(), session)); err != nil {
				t.Error(err)
			}
		}},
	} {
		withPublisher(t, func(f *fixture) {
			c.harm(f)
			f.put(consul.Set(f.Keys.Submission("main2", ulid.Make().String()), f.failover("main2", "m2n1")))
			if err := f.try(); (err != nil) != c.fails || len(f.list(f.Keys.Operations())) != 1 {
				t.Errorf("%s: %v; %d requests", name, err, len(f.list(f.Keys.Operations())))
			}
			f.sameVerdict("main2")
			if events := records.Events(f.Keys, "main1", f.list(f.Keys.GroupPrefix("main1"))); len(f.reported) > 0 && (len(events) != 1 || events["4"].Why == "") {
				t.Errorf("%s: %d events are filed, want the newest", name, len(events))
			}
		})
	}
}

// TestADirectoryIsNeverEmpty checks that no key is missing between the transactions of a large update.
func TestADirectoryIsNeverEmpty(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		f.state = assesstest.Many(9)
		f.work()
		for node := range f.state.Reports {
			f.report(node, func(r *fleet.ReportRecord) { r.Report.Problem = strings.Repeat("x", maxTxnBytes/10) })
		}
		transactions := 0
		f.cut = func(context.Context, effect.Label, effect.Point) error {
			if transactions++; len(f.indexes()) != 1+3*9 {
				t.Errorf("there are %d keys", len(f.indexes()))
			}
			return nil
		}
		if f.work(); transactions < 4 {
			t.Error("all fitted into one transaction")
		}
	})
}

// TestRequestsInGroupRecords checks that a submission becomes exactly one failover of its own group,
// or is refused or discarded.
func TestRequestsInGroupRecords(t *testing.T) {
	t.Parallel()
	const id = "7ZZZZZZZZZZZZZZZZZZZZZZZZZ"
	request := func(fields string) string { return `"request":{"kind":"failover","groups":["main1"],` + fields + `}` }
	valid := request(`"node":"m1n1","force":["drift"],"within":"2h"`)
	for name, c := range map[string]struct {
		id, ask string
		created bool
	}{
		"a failover":                    {id, valid + `,"by":"ann"`, true},
		"for another group":             {id, strings.Replace(valid, "main1", "main2", 1), false},
		"of an earlier term":            {id, valid + `,"term":"other"`, false},
		"without a node":                {id, request(`"within":"2h"`), false},
		"without a request":             {id, `"by":"ann"`, false},
		"too long":                      {id, valid + `,"by":"` + strings.Repeat("x", maxSubmissionBytes) + `"`, false},
		"no record":                     {id, `]`, false},
		"no id":                         {"next", valid, false},
		"with what is no text or check": {id, request(`"node":"m1n1","force":["drift","<>"],"within":"1h"`) + `,"by":"a\nnn\u001b"`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPublisher(t, func(f *fixture) {
				f.put(consul.Set(f.Keys.Submission("main1", c.id), []byte(`{"format":1,"term":"`+f.Held.Session()+`",`+c.ask+`}`)))
				f.work()
				var want, got []fleet.Operation
				if c.created {
					want = append(want, fleet.Operation{Format: fleet.Format, Ask: id, Kind: fleet.OperationFailover, By: "ann", At: f.state.Now, Node: "m1n1", Force: []string{"drift"},
						Within: maxTimeout, Groups: []string{"main1"}, Phase: fleet.OperationPending})
				}
				for _, op := range records.StateOf(assesstest.Fleet, f.list(f.Keys.Prefix()), f.state.Now).Operations {
					if op.ID < id { // the submitter must not choose the position in the queue
						op.ID = ""
					}
					got = append(got, op)
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Error(diff)
				}
				if left := f.unanswered(); len(left) > 0 {
					t.Errorf("%s is left", left[0].Key)
				}
			})
		})
	}
}

// TestOneAskAtATime checks that a second submission waits, and can be withdrawn until it is
// accepted.
func TestOneAskAtATime(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		ask := func(id string) consul.Op {
			return consul.Set(f.Keys.Submission("main1", id), f.failover("main1", "m1n1"))
		}
		work := func(requests, waiting int) {
			t.Helper()
			f.work()
			f.state.Operations = records.StateOf(assesstest.Fleet, f.list(f.Keys.Prefix()), f.state.Now).Operations
			if left := f.unanswered(); len(f.state.Operations) != requests || len(left) != waiting {
				t.Fatalf("%d requests and %d asks, want %d and %d", len(f.state.Operations), len(left), requests, waiting)
			}
		}
		first, second := ulid.Make().String(), ulid.Make().String()
		f.put(ask(first), ask(second))
		work(1, 1)
		work(1, 1)
		f.state.Operations = nil // the first operation completes
		f.cut = func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == LabelTake && at == effect.Before {
				f.put(consul.Delete(f.Keys.Submission("main1", second)))
			}
			return nil
		}
		work(1, 0)
	})
}

// TestPublisherIsInterrupted checks that the result is the same after an interruption before or after any
// write.
func TestPublisherIsInterrupted(t *testing.T) {
	t.Parallel()
	for nth, cut := 1, true; cut; nth++ {
		withPublisher(t, func(f *fixture) {
			points := 0
			f.cut = func(context.Context, effect.Label, effect.Point) error {
				if points++; points == nth {
					return errors.New("cut")
				}
				return nil
			}
			f.put(consul.Set(f.Keys.GroupView("gone"), nil),
				consul.Set(f.Keys.Submission("main1", ulid.Make().String()), f.failover("main1", "m1n1")))
			if cut = f.try() != nil; !cut && nth != 9 {
				t.Errorf("there are %d points to cut it at, want 8", nth-1)
			}
			f.cut = nil
			f.work()
			f.sameVerdict("main1")
			receipts := len(f.list(f.Keys.Submission("main1", ""))) - len(f.unanswered())
			if keys, requests := len(f.indexes())-receipts, len(f.list(f.Keys.Operations())); keys != 7 || requests != 1 {
				t.Errorf("cut at %d: %d keys under the prefixes, %d requests", nth, keys, requests)
			}
		})
	}
}

func TestReceiversProgressIsLeftAlone(t *testing.T) {
	t.Parallel()
	withPublisher(t, func(f *fixture) {
		f.work()
		f.put(consul.Set(f.Keys.Receivers()+"chat/progress", nil), consul.Set(f.Keys.GroupPrefixes()+".other/chat", nil))
		if touched := f.work(); !slices.Equal(touched, []string{".other/chat"}) {
			t.Errorf("it touched %q", touched)
		}
	})
}
