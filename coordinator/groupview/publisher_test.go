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

// office is a Clerk that holds the lease of a fleet with groups main1 and main2.
type office struct {
	*Publisher
	t        *testing.T
	stand    *devconsultest.Server
	state    fleet.State
	reported []consul.Entry
	// cut, if set, is called before and after each effect.
	cut effect.Hook
}

func inOffice(t *testing.T, do func(o *office)) {
	t.Helper()
	stand, client := devconsultest.Connect(t, devconsul.Options{})
	o := &office{t: t, stand: stand, state: assesstest.Many(2)}
	o.state.Services = nil
	keys, log := fleet.KeysOf(assesstest.Fleet), logrus.New()
	log.SetOutput(io.Discard)
	once, done := context.WithCancel(t.Context())
	defer done()
	err := client.Lease(keys.Lease(), "c1", time.Minute, 0).Run(once, func(_ context.Context, held *consul.Held) error {
		defer done()
		o.Publisher = New(Options{Client: client, Held: held, Keys: keys, Name: "c1", Log: log, Effects: effect.New(func(ctx context.Context, l effect.Label, at effect.Point) error {
			if o.cut == nil {
				return nil
			}
			return o.cut(ctx, l, at)
		})})
		do(o)
		return nil
	})
	if o.Publisher == nil {
		t.Fatal(err)
	}
}

// try runs one round on the current records, as if the watch had fired.
func (o *office) try() error {
	o.Update(Records{State: o.state, Entries: o.reported})
	o.changed = true
	return o.round(o.t.Context())
}

// work calls try and returns the per-group keys that were written or deleted.
func (o *office) work() (touched []string) {
	o.t.Helper()
	before := o.indexes()
	errtest.Must(o.t, o.try())
	for key, index := range o.indexes() {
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

func (o *office) list(prefix string) []consul.Entry {
	o.t.Helper()
	entries, err := o.Client.List(o.t.Context(), prefix)
	errtest.Must(o.t, err)
	return entries
}

func (o *office) indexes() map[string]uint64 {
	out := map[string]uint64{}
	for _, e := range o.list(o.Keys.GroupPrefixes()) {
		out[strings.TrimPrefix(e.Key, o.Keys.GroupPrefixes())] = e.Index
	}
	return out
}

func (o *office) put(ops ...consul.Op) {
	o.t.Helper()
	if _, err := o.Client.Txn(o.t.Context(), ops...); err != nil {
		o.t.Fatal(err)
	}
}

// sameVerdict checks that the per-group and fleet records yield the same assessment.
func (o *office) sameVerdict(group string) fleet.Assessment {
	o.t.Helper()
	s, err := records.LoadGroupState(o.t.Context(), o.Client, assesstest.Fleet, group, o.state.Now)
	errtest.Must(o.t, err)
	s.State.Services = nil
	got := assess.Fleet(s.State)
	if diff := cmp.Diff([]fleet.Assessment{assess.Group(o.state, group)}, got, cmpopts.IgnoreFields(fleet.Check{}, "AgeS")); diff != "" {
		o.t.Fatal(diff)
	}
	return got[0]
}

func (o *office) report(node string, edit func(*fleet.ReportRecord)) {
	assesstest.Edit(o.state, node, edit)
}

// TestOnlyWhatChangesIsFiled checks that per-group records are written only when the group changes,
// and yield the same assessment as the fleet records.
func TestOnlyWhatChangesIsFiled(t *testing.T) {
	t.Parallel()
	one := []string{"main1/records"}
	later := func(o *office, by time.Duration, but string) {
		o.state.Now = o.state.Now.Add(by)
		for node := range o.state.Reports {
			if node != but {
				o.report(node, func(r *fleet.ReportRecord) { r.Report.At, r.Index = r.Report.At.Add(by), r.Index+100 })
			}
		}
	}
	for name, c := range map[string]struct {
		change  func(o *office)
		written []string
		well    bool
	}{
		"nothing":                  {func(*office) {}, nil, true},
		"an hour of signs of life": {func(o *office) { later(o, time.Hour, "") }, nil, true},
		"they end on one node":     {func(o *office) { later(o, time.Hour, "m1n2") }, one, false},
		"a plan for others": {func(o *office) {
			o.state.Control = &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: 99}
		}, nil, true},
		"Consul has an older plan": {func(o *office) {
			o.state.Control = &fleet.Control{Format: 1, FleetID: assesstest.FleetID, Committed: 1}
		}, []string{"main1/records", "main2/records"}, false},
		"an agent is gone": {func(o *office) { o.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false }) }, one, false},
		"a clock is ahead": {func(o *office) {
			o.report("m1n1", func(r *fleet.ReportRecord) { r.Report.At = o.state.Now.Add(time.Hour) })
		}, one, false},
		"Consul's checks miss an agent": {func(o *office) {
			o.state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("m1n1", o.state.Reports["m1n1"].Report.Instances[0].ID): {Why: "is lost to Consul", Index: 1 << 20}}
		}, one, false},
		"an event": {func(o *office) {
			o.reported = []consul.Entry{{Key: o.Keys.Event("1"), Value: []byte(`{"group":"main1"}`)}, {Key: o.Keys.Event("2"), Value: []byte("no event")}}
		}, []string{"main1/events"}, true},
		"deleted externally": {func(o *office) { o.put(consul.Delete(o.Keys.GroupView("main1"))) }, one, true},
		"stray keys are added": {func(o *office) {
			o.put(consul.Set(o.Keys.GroupPrefix("main1")+"x", nil), consul.Set(o.Keys.GroupView("x"), nil))
		}, []string{"main1/x", "x/records"}, true},
		"the other group is gone": {func(o *office) {
			spec := o.state.Spec.Of(o.state.Spec.Spec.Groups[0])
			o.state.Spec, o.state.Groups = &spec, map[string]fleet.Group{"main1": o.state.Groups["main1"]}
		}, []string{".routes/main2", "main2/events", "main2/records"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inOffice(t, func(o *office) {
				for node := range o.state.Reports {
					o.report(node, func(r *fleet.ReportRecord) { r.Index, r.ChangeIndex = 5, 5 })
				}
				o.work()
				c.change(o)
				if diff := cmp.Diff(c.written, o.work(), cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
				if a := o.sameVerdict("main1"); assess.Verified(a) != c.well {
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
	inOffice(t, func(o *office) {
		for i, step := range []struct {
			phase  fleet.Phase
			after  time.Duration
			stored bool
		}{
			{fleet.PhaseStarting, 0, true}, {fleet.PhaseVerifying, formingInterval - 1, false}, {fleet.PhaseVerifying, 1, true},
			{fleet.PhaseStarting, 1, false}, {fleet.PhaseServing, 1, true}, {fleet.PhaseStarting, 1, true},
		} {
			rec := o.state.Groups["main1"]
			rec.Phase, o.state.Now = step.phase, o.state.Now.Add(step.after)
			o.state.Groups["main1"] = rec
			if stored := slices.Contains(o.work(), "main1/records"); stored != step.stored {
				t.Errorf("step %d: filed %t", i, stored)
			}
		}
	})
}

// TestGroupRecordsMentionNoOtherGroup checks that per-group records contain no passwords, even
// encrypted, and nothing about other groups on the same nodes.
func TestGroupRecordsMentionNoOtherGroup(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		o.state.Spec.Passwords = map[string]string{"main1": "sealed", "main2": "sealed"}
		goal := o.state.Goals["m1n1"]
		goal.Instances = slices.Concat(goal.Instances, o.state.Goals["m2n1"].Instances)
		o.state.Goals["m1n1"] = goal
		o.report("m1n1", func(r *fleet.ReportRecord) {
			r.Report.Instances, r.Report.Foreign = slices.Concat(r.Report.Instances, o.state.Reports["m2n1"].Report.Instances), []fleet.Unmanaged{{Unit: "main2.service"}}
		})
		o.state.Operations = map[string]fleet.Operation{}
		for _, id := range strings.Fields("1 2 3 4 5 6 7 8") {
			op := operation.New(id, "ops", o.state.Now, fleet.OperationSettings, []string{"main1", "main2"})
			if op = operation.Upon(*o.state.Spec, *o.state.Spec, op); id != "1" {
				op.Phase, op.Outcome = fleet.OperationDone, "the servers of main1, main2 have their new settings"
			}
			o.state.Operations[id] = op
		}
		o.state.Operations["9"] = fleet.Operation{ID: "9", Groups: []string{"main1"}, Phase: fleet.OperationPending, Waits: "waits for 8 (main1, main2 get settings)"}
		o.reported = []consul.Entry{{Key: o.Keys.Event("1"), Value: []byte(`{"group":"main2,main1","what":"paused: main1, main2 get settings"}`)}, {Key: o.Keys.Event("2"), Value: []byte(`{"group":"main2"}`)}}
		o.work()
		dir := o.list(o.Keys.GroupPrefix("main1"))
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
		if events := records.Events(o.Keys, "main1", dir); ids != "1456789" || len(events) != 1 || !strings.HasPrefix(events["1"].What, "paused") {
			t.Errorf("the requests %s, the events %v", ids, events)
		}
	})
}

// TestFiledAgainAfterARestore checks that records are rewritten after a Consul restore, even if the
// clerk writes before its watch fires.
func TestFiledAgainAfterARestore(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		o.work()
		saved := o.stand.Snapshot()
		o.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false })
		o.work()
		o.stand.Restore(saved)
		o.report("m2n1", func(r *fleet.ReportRecord) { r.Alive = false })
		if err := o.try(); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the first write: %v", err)
		}
		o.work()
		o.sameVerdict("main1")
		o.sameVerdict("main2")
		if o.back = true; len(o.work()) > 0 {
			t.Error("all is filed again, although Consul has only forgotten a key that was removed")
		}
	})
}

// TestGroupRecordsWithoutALeader checks that per-group records expire with the coordinator's lease.
func TestGroupRecordsWithoutALeader(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		load := func(group string) (unkept *records.UnmaintainedError, out bool) {
			_, err := records.LoadGroupState(t.Context(), o.Client, assesstest.Fleet, group, o.state.Now)
			errors.As(err, &unkept)
			return unkept, errors.Is(err, consul.ErrUnavailable)
		}
		o.work()
		if unkept, out := load("other"); unkept == nil || !unkept.Empty || out {
			t.Errorf("a group that is not there: %v", unkept)
		}
		errtest.Must(t, o.Client.DestroySession(t.Context(), o.Held.Session()))
		if unkept, out := load("main1"); unkept == nil || !out {
			t.Errorf("after the lease: %v", unkept)
		}
		o.report("m1n1", func(r *fleet.ReportRecord) { r.Alive = false })
		if err := o.try(); !errors.Is(err, consul.ErrLeaseLost) {
			t.Errorf("a write after the lease: %v", err)
		}
	})
}

// TestAGroupTooLargeForItsRecords checks that an oversized group gets an error record and does not
// block other groups.
func TestAGroupTooLargeForItsRecords(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		o.report("m1n1", func(r *fleet.ReportRecord) { r.Report.Problem = strings.Repeat("x", consul.MaxTxnBytes) })
		o.work()
		o.sameVerdict("main2")
		if _, err := records.LoadGroupState(t.Context(), o.Client, assesstest.Fleet, "main1", o.state.Now); err == nil || !strings.Contains(err.Error(), "too many nodes") {
			t.Error(err)
		}
	})
}

func TestOneGroupsRecordsDelayNoOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		harm  func(o *office)
		fails bool
	}{
		"a long history": {harm: func(o *office) {
			for _, id := range strings.Fields("1 2 3 4") {
				o.reported = append(o.reported, consul.Entry{Key: o.Keys.Event(id), Value: []byte(`{"group":"main1","why":"` + strings.Repeat("<", maxTxnBytes/8) + `"}`)})
			}
		}},
		"a long name": {harm: func(o *office) {
			o.put(consul.Set(o.Keys.Submission("main1", strings.Repeat("<", maxTxnBytes/5)), nil))
		}},
		"a key that cannot be locked": {fails: true, harm: func(o *office) {
			session, err := o.Client.CreateSession(t.Context(), "other", time.Minute, time.Minute)
			o.put(consul.Lock(o.Keys.GroupView("main1"), nil, session))
			if err = errors.Join(err, o.Client.DestroySession(t.Context(), session)); err != nil {
				t.Error(err)
			}
		}},
	} {
		inOffice(t, func(o *office) {
			c.harm(o)
			o.put(consul.Set(o.Keys.Submission("main2", ulid.Make().String()), []byte(`{"format":1,"from":"m2n1","term":"`+o.Held.Session()+`"}`)))
			if err := o.try(); (err != nil) != c.fails || len(o.list(o.Keys.Operations())) != 1 {
				t.Errorf("%s: %v; %d requests", name, err, len(o.list(o.Keys.Operations())))
			}
			o.sameVerdict("main2")
			if events := records.Events(o.Keys, "main1", o.list(o.Keys.GroupPrefix("main1"))); len(o.reported) > 0 && (len(events) != 1 || events["4"].Why == "") {
				t.Errorf("%s: %d events are filed, want the newest", name, len(events))
			}
		})
	}
}

// TestADirectoryIsNeverEmpty checks that no key is missing between the transactions of a large update.
func TestADirectoryIsNeverEmpty(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		o.state = assesstest.Many(9)
		o.work()
		for node := range o.state.Reports {
			o.report(node, func(r *fleet.ReportRecord) { r.Report.Problem = strings.Repeat("x", maxTxnBytes/10) })
		}
		transactions := 0
		o.cut = func(context.Context, effect.Label, effect.Point) error {
			if transactions++; len(o.indexes()) != 1+3*9 {
				t.Errorf("there are %d keys", len(o.indexes()))
			}
			return nil
		}
		if o.work(); transactions < 4 {
			t.Error("all fitted into one transaction")
		}
	})
}

// TestRequestsInGroupRecords checks that a submission becomes exactly one failover of its own group,
// or is discarded.
func TestRequestsInGroupRecords(t *testing.T) {
	t.Parallel()
	const id = "7ZZZZZZZZZZZZZZZZZZZZZZZZZ"
	for name, c := range map[string]struct {
		id, ask string
		created bool
	}{
		"a failover":                    {id, `"from":"m1n1","by":"ann","force":["drift"],"within":"2h"`, true},
		"for another group":             {id, `"from":"m1n1","by":"ann","force":["drift"],"within":"2h","groups":["main2"],"kind":"remove-group"`, true},
		"of an earlier term":            {id, `"from":"m1n1","term":"other"`, false},
		"without a node":                {id, `"by":"ann"`, false},
		"too long":                      {id, `"from":"m1n1","by":"` + strings.Repeat("x", maxSubmissionBytes) + `"`, false},
		"no record":                     {id, `]`, false},
		"no id":                         {"next", `"from":"m1n1"`, false},
		"with what is no text or check": {id, `"from":"m1n1","by":"a\nnn\u001b","force":["drift","<>"],"within":"1h"`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inOffice(t, func(o *office) {
				o.put(consul.Set(o.Keys.Submission("main1", c.id), []byte(`{"format":1,"term":"`+o.Held.Session()+`",`+c.ask+`}`)))
				o.work()
				var want, got []fleet.Operation
				if c.created {
					want = append(want, fleet.Operation{Format: fleet.Format, Ask: id, Kind: fleet.OperationFailover, By: "ann", At: o.state.Now, Node: "m1n1", Force: []string{"drift"},
						Within: maxTimeout, Groups: []string{"main1"}, Phase: fleet.OperationPending})
				}
				for _, op := range records.StateOf(assesstest.Fleet, o.list(o.Keys.Prefix()), o.state.Now).Operations {
					if op.ID < id { // the submitter must not choose the position in the queue
						op.ID = ""
					}
					got = append(got, op)
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Error(diff)
				}
				if left := o.list(o.Keys.Submission("main1", "")); len(left) > 0 {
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
	inOffice(t, func(o *office) {
		ask := func(id string) consul.Op {
			return consul.Set(o.Keys.Submission("main1", id), []byte(`{"format":1,"from":"m1n1","term":"`+o.Held.Session()+`"}`))
		}
		work := func(requests, waiting int) {
			t.Helper()
			o.work()
			o.state.Operations = records.StateOf(assesstest.Fleet, o.list(o.Keys.Prefix()), o.state.Now).Operations
			if left := o.list(o.Keys.Submission("main1", "")); len(o.state.Operations) != requests || len(left) != waiting {
				t.Fatalf("%d requests and %d asks, want %d and %d", len(o.state.Operations), len(left), requests, waiting)
			}
		}
		first, second := ulid.Make().String(), ulid.Make().String()
		o.put(ask(first), ask(second))
		work(1, 1)
		work(1, 1)
		o.state.Operations = nil // the first operation completes
		o.cut = func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == LabelTake && at == effect.Before {
				o.put(consul.Delete(o.Keys.Submission("main1", second)))
			}
			return nil
		}
		work(1, 0)
	})
}

// TestClerkIsCut checks that the result is the same after an interruption before or after any
// write.
func TestClerkIsCut(t *testing.T) {
	t.Parallel()
	for nth, cut := 1, true; cut; nth++ {
		inOffice(t, func(o *office) {
			points := 0
			o.cut = func(context.Context, effect.Label, effect.Point) error {
				if points++; points == nth {
					return errors.New("cut")
				}
				return nil
			}
			o.put(consul.Set(o.Keys.GroupView("gone"), nil),
				consul.Set(o.Keys.Submission("main1", ulid.Make().String()), []byte(`{"format":1,"from":"m1n1","term":"`+o.Held.Session()+`"}`)))
			if cut = o.try() != nil; !cut && nth != 9 {
				t.Errorf("there are %d points to cut it at, want 8", nth-1)
			}
			o.cut = nil
			o.work()
			o.sameVerdict("main1")
			if keys, requests := len(o.indexes()), len(o.list(o.Keys.Operations())); keys != 7 || requests != 1 {
				t.Errorf("cut at %d: %d keys under the prefixes, %d requests", nth, keys, requests)
			}
		})
	}
}

func TestReceiversProgressIsLeftAlone(t *testing.T) {
	t.Parallel()
	inOffice(t, func(o *office) {
		o.work()
		o.put(consul.Set(o.Keys.Receivers()+"chat/progress", nil), consul.Set(o.Keys.GroupPrefixes()+".other/chat", nil))
		if touched := o.work(); !slices.Equal(touched, []string{".other/chat"}) {
			t.Errorf("it touched %q", touched)
		}
	})
}
