package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// writer is a leadership term that records the labels of its writes.
type writer struct {
	*term
	labels []effect.Label
}

// leads runs do under the lease, with a clock that advances one second per read.
func (f *fixture) leads(do func(ctx context.Context, wr *writer) error) {
	f.t.Helper()
	key, err := secret.LoadKey(f.config.KeyFile)
	errtest.Must(f.t, err)
	log := logrus.New()
	log.SetOutput(f.log)
	clock := time.Unix(1000, 0)
	wr := &writer{}
	d := &daemon{name: "c1", fleet: "shop", keys: f.keys, client: f.client, key: key, log: log, random: rand.Reader, ids: ulid.Monotonic(rand.Reader, 0), newUUID: rand.Text,
		now: func() time.Time { clock = clock.Add(time.Second); return clock }}
	d.effects = effect.New(func(_ context.Context, l effect.Label, at effect.Point) error {
		if at == effect.Before {
			wr.labels = append(wr.labels, l)
		}
		return nil
	})
	err = f.client.Lease(f.keys.Lease(), "c1", time.Minute, 0).Run(f.t.Context(), func(ctx context.Context, held *consul.Held) error {
		spec, _, err := f.client.Get(ctx, f.keys.Spec())
		if err != nil {
			return err
		}
		wr.term = d.newTerm(held)
		wr.specIndex = spec.Index
		return do(ctx, wr)
	})
	errtest.Must(f.t, err)
}

func (f *fixture) put(key string, value []byte) {
	f.t.Helper()
	if _, err := f.client.Txn(f.t.Context(), consul.Set(key, value)); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) value(key string) string {
	f.t.Helper()
	e, _, err := f.client.Get(f.t.Context(), key)
	errtest.Must(f.t, err)
	return string(e.Value)
}

// entries returns all records, as a watch would.
func (f *fixture) entries() []consul.Entry {
	f.t.Helper()
	entries, err := f.client.List(f.t.Context(), f.keys.Prefix())
	errtest.Must(f.t, err)
	return entries
}

// TestWritesOfDecisionsAreCreateOnly checks that a stale plan never overwrites an existing decision
// (promise one-election).
func TestWritesOfDecisionsAreCreateOnly(t *testing.T) {
	t.Parallel()
	group := plan.Plan{Create: []fleet.Group{{Format: fleet.Format, Name: "g0", ID: "mine", CredentialsVersion: 1}}}
	keys := fleet.KeysOf("shop")
	for _, c := range []struct {
		name, key string
		p         plan.Plan
	}{
		{"the control record", keys.Control(), plan.Plan{FleetID: "f", Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1"}}}},
		{"a group", keys.Group("g0"), group},
		{"a group's secret", keys.Secret("g0"), group},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.apply(fleet.SpecRecord{})
			f.put(c.key, []byte("theirs"))
			f.leads(func(ctx context.Context, wr *writer) error {
				if err := wr.write(ctx, fleet.State{Spec: &fleet.SpecRecord{}}, c.p); !errors.Is(err, consul.ErrConflict) {
					t.Errorf("the write: %v", err)
				}
				return nil
			})
			if got := f.value(c.key); got != "theirs" {
				t.Errorf("it is %q now", got)
			}
		})
	}
}

// TestWritesOfAnAdoption checks that the group is created only if its operation is unchanged.
func TestWritesOfAnAdoption(t *testing.T) {
	t.Parallel()
	for paused, want := range map[string]error{"": nil, "an operator": consul.ErrConflict} {
		f := newFixture(t, 1)
		f.apply(fleet.SpecRecord{})
		op := fleet.Operation{Format: fleet.Format, ID: ulid.Make().String(), Kind: fleet.OperationAdopt, Groups: []string{"g0"}, Phase: fleet.OperationRunning}
		write := func() {
			b, err := records.Encode(op)
			errtest.Must(t, err)
			f.put(f.keys.Operation(op.ID), b)
		}
		write()
		f.leads(func(ctx context.Context, wr *writer) error {
			state := f.loadState()
			wr.beginPass(f.entries(), state)
			if op.Paused = paused; paused != "" {
				write()
			}
			p := plan.Plan{Create: []fleet.Group{{Format: fleet.Format, Name: "g0", ID: "g0", CredentialsVersion: 1}}}
			if err := wr.write(ctx, state, p); !errors.Is(err, want) {
				t.Errorf("paused by %q: the write gives %v, want %v", paused, err, want)
			}
			return nil
		})
	}
}

// TestWritesOfAnElection checks that a group is written with its secret and only its own event, so
// that no event is duplicated.
func TestWritesOfAnElection(t *testing.T) {
	t.Parallel()
	elected := plan.Plan{
		FleetID: "f",
		Create:  []fleet.Group{{Format: fleet.Format, Name: "g0", ID: "g0", CredentialsVersion: 1}},
		Update:  []fleet.Group{{Format: fleet.Format, Name: "g1", ID: "g1"}},
		Events:  []fleet.Event{{Group: "g0", What: "elected"}, {Group: "g1", What: "corrected"}},
	}
	f := newFixture(t, 1)
	f.apply(fleet.SpecRecord{})
	f.leads(func(ctx context.Context, wr *writer) error {
		return wr.write(ctx, f.loadState(), elected)
	})
	if state := f.loadState(); len(state.Groups) != 2 || f.value(f.keys.Secret("g0")) == "" || f.events("elected") != 1 || f.events("corrected") != 1 {
		t.Errorf("the groups are %v; reported %d and %d times", state.Groups, f.events("elected"), f.events("corrected"))
	}

	// The election must fail if the spec changed after it was read.
	f = newFixture(t, 1)
	f.apply(fleet.SpecRecord{})
	f.leads(func(ctx context.Context, wr *writer) error {
		f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 1)}})
		if err := wr.write(ctx, fleet.State{Spec: &fleet.SpecRecord{}}, elected); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	if state := f.loadState(); len(state.Groups) > 0 {
		t.Errorf("the groups are %v", state.Groups)
	}
}

// TestWritesByLabel checks the order of a plan's transactions.
func TestWritesByLabel(t *testing.T) {
	t.Parallel()
	goal := []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 1}}
	for _, c := range []struct {
		name string
		p    plan.Plan
		want []effect.Label
	}{
		{"nothing", plan.Plan{}, nil},
		{"the fleet's identity comes before its first goals", plan.Plan{FleetID: "f", Goals: goal, Epoch: 1}, []effect.Label{LabelDecision, LabelCommit}},
		{"goals alone", plan.Plan{Goals: goal, Epoch: 1}, []effect.Label{LabelCommit}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			f.leads(func(ctx context.Context, wr *writer) error {
				err := wr.write(ctx, fleet.State{}, c.p)
				if d := cmp.Diff(c.want, wr.labels); d != "" {
					t.Errorf("the labels (-want +got):\n%s", d)
				}
				return err
			})
		})
	}
}

// TestWritesOfSecrets checks that the fleet key decrypts generated and supplied passwords, and that
// a password encrypted for another key is refused.
func TestWritesOfSecrets(t *testing.T) {
	t.Parallel()
	other, err := secret.GenerateKey()
	errtest.Must(t, err)
	password, err := secret.NewPassword("a-password-of-the-operator")
	errtest.Must(t, err)
	f := newFixture(t, 1)
	f.leads(func(_ context.Context, wr *writer) error {
		own, err := secret.Encrypt(wr.key.Recipient(), password)
		if err != nil {
			return err
		}
		foreign, err := secret.Encrypt(other.Recipient(), password)
		if err != nil {
			return err
		}
		for _, c := range []struct {
			name, given string
			refused     bool
		}{{"generated", "", false}, {"the operator's", own, false}, {"for another key", foreign, true}} {
			state := fleet.State{Spec: &fleet.SpecRecord{Passwords: map[string]string{"g0": c.given}}}
			rec, err := wr.newSecret(state, fleet.Group{Name: "g0", ID: "id", CredentialsVersion: 1})
			if c.refused || err != nil {
				if (err == nil) == c.refused {
					t.Errorf("%s: %v", c.name, err)
				}
				continue
			}
			if _, err := wr.key.Decrypt(rec.Sealed, rec.Recipient); err != nil || c.given != "" && rec.Sealed != c.given {
				t.Errorf("%s: %v", c.name, err)
			}
		}
		return nil
	})
}

// TestWritesOfPhasesLeaveTheCommit checks that a plan without goals commits no epoch.
func TestWritesOfPhasesLeaveTheCommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.leads(func(ctx context.Context, wr *writer) error {
		state := fleet.State{}
		if err := wr.write(ctx, state, plan.Plan{FleetID: "f", Epoch: 7, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 7}}}); err != nil {
			return err
		}
		if wr.writtenIndex == 0 || wr.writtenIndex != wr.controlIndex || !wr.wroteAt.Equal(time.Unix(1002, 0)) {
			t.Errorf("after two transactions: written %d at %s, control %d", wr.writtenIndex, wr.wroteAt, wr.controlIndex)
		}
		before := wr.writtenIndex
		if err := wr.write(ctx, f.loadState(), plan.Plan{Update: []fleet.Group{{Format: fleet.Format, Name: "g", ID: "g", Phase: fleet.PhaseVerifying}}}); err != nil {
			return err
		}
		if wr.writtenIndex <= before {
			t.Errorf("a write at index %d leaves %d as the last one", before, wr.writtenIndex)
		}
		return nil
	})
	if state := f.loadState(); state.Control.Committed != 7 || len(state.Groups) != 1 {
		t.Errorf("control %+v, groups %v", state.Control, state.Groups)
	}
}

// TestWritesOfAStalePlanStopAtTheFirstBatch checks that a stale multi-transaction plan writes no
// goals.
func TestWritesOfAStalePlanStopAtTheFirstBatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	var goals []fleet.Goal
	for i := range 2 * opsPerTxn {
		goals = append(goals, fleet.Goal{Format: fleet.Format, Node: fmt.Sprintf("n%d", i), Epoch: 1})
	}
	f.leads(func(ctx context.Context, wr *writer) error {
		f.put(f.keys.Control(), []byte("theirs")) // committed since, by another plan
		if err := wr.write(ctx, fleet.State{}, plan.Plan{Epoch: 1, Goals: goals}); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	entries, err := f.client.List(t.Context(), strings.TrimSuffix(f.keys.Goal("n0"), "n0"))
	if err != nil || len(entries) != 0 {
		t.Errorf("%d goals are written: %v", len(entries), err)
	}
}

// TestAPlanUponGroupsThatAreGone checks that no goal is written from a record lost in a
// Consul restore that kept the last commit (promises one-election and resumable).
func TestAPlanUponGroupsThatAreGone(t *testing.T) {
	t.Parallel()
	begun := func(t *testing.T, do func(ctx context.Context, f *fixture, wr *writer) error) {
		t.Parallel()
		f := newFixture(t, 3)
		f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 3)}})
		f.leads(func(ctx context.Context, wr *writer) error {
			if _, err := wr.reconcile(ctx, f.entries()); err != nil {
				return err
			}
			if err := do(ctx, f, wr); !errors.Is(err, consul.ErrConflict) {
				t.Errorf("the write: %v", err)
			}
			return nil
		})
		if state := f.loadState(); state.Control.Committed != 1 {
			t.Errorf("epoch %d is committed", state.Control.Committed)
		}
	}
	t.Run("elected", func(t *testing.T) {
		begun(t, func(ctx context.Context, f *fixture, wr *writer) error {
			state, saved := f.loadState(), f.server.Snapshot()
			p := plan.Plan{Epoch: 2, Create: []fleet.Group{{Format: fleet.Format, Name: "g1", ID: "g1", CredentialsVersion: 1}},
				Goals: []fleet.Goal{{Format: fleet.Format, Node: "n0", Epoch: 2}}}
			if err := wr.writeDecisions(ctx, state, p); err != nil {
				return err
			}
			f.server.Restore(saved)
			return wr.writeGoals(ctx, state, p)
		})
	})
	t.Run("changed", func(t *testing.T) {
		begun(t, func(ctx context.Context, f *fixture, wr *writer) error {
			g, saved := f.loadState().Groups["g0"], f.server.Snapshot()
			g.WhyWaiting, g.Phase = "", fleet.PhaseServing
			b, err := records.Encode(g)
			if err != nil {
				return err
			}
			f.put(f.keys.Group("g0"), b)
			read := f.entries()
			f.server.Restore(saved)
			_, err = wr.reconcile(ctx, read)
			return err
		})
	})
	keys := fleet.KeysOf("shop")
	for name, key := range map[string]string{"the spec": keys.Spec(), "an operation": keys.Operation("r1")} {
		t.Run(name, func(t *testing.T) {
			begun(t, func(ctx context.Context, f *fixture, wr *writer) error {
				state, saved := f.loadState(), f.server.Snapshot()
				f.put(key, []byte("{}"))
				wr.beginPass(f.entries(), state)
				f.server.Restore(saved)
				return wr.writeGoals(ctx, state, plan.Plan{Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n0", Epoch: 2}}})
			})
		})
	}
}

// TestWritesOfALargePlan checks that the last of several transactions commits the plan.
func TestWritesOfALargePlan(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	p := plan.Plan{FleetID: "f", Epoch: 1}
	for i := range 2*opsPerTxn + 1 {
		p.Goals = append(p.Goals, fleet.Goal{Format: fleet.Format, Node: fmt.Sprintf("n%d", i), Epoch: 1})
	}
	f.leads(func(ctx context.Context, wr *writer) error {
		err := wr.write(ctx, fleet.State{}, p)
		if d := cmp.Diff([]effect.Label{LabelDecision, LabelGoals, LabelGoals, LabelCommit}, wr.labels); d != "" {
			t.Errorf("the labels (-want +got):\n%s", d)
		}
		return err
	})
	if state := f.loadState(); len(state.Goals) != len(p.Goals) || state.Control.Committed != 1 {
		t.Errorf("%d goals, and the control record %+v", len(state.Goals), state.Control)
	}
}

// TestWritesOfKeys checks that each reporting node gets a goal key to watch once the fleet exists,
// without overwriting a concurrent goal (hazard K4).
func TestWritesOfKeys(t *testing.T) {
	t.Parallel()
	reports := func(n int) map[string]fleet.ReportRecord {
		out := map[string]fleet.ReportRecord{}
		for i := range n {
			out[fmt.Sprintf("n%d", i)] = fleet.ReportRecord{Alive: true}
		}
		return out
	}
	control := &fleet.Control{Format: fleet.Format, FleetID: "f"}
	for _, c := range []struct {
		name    string
		state   fleet.State
		p       plan.Plan
		entries []string
		writes  int
		keys    int
	}{
		{"two nodes", fleet.State{Control: control, Reports: reports(2)}, plan.Plan{}, nil, 1, 2},
		{"one has its key", fleet.State{Control: control, Reports: reports(2)}, plan.Plan{}, []string{"n1"}, 1, 1},
		{"one is given its goal by this plan", fleet.State{Control: control, Reports: reports(2)}, plan.Plan{Goals: []fleet.Goal{{Node: "n1"}}}, nil, 1, 1},
		{"all have theirs", fleet.State{Control: control, Reports: reports(1)}, plan.Plan{}, []string{"n0"}, 0, 0},
		{"no fleet yet", fleet.State{Reports: reports(2)}, plan.Plan{}, nil, 0, 0},
		{"halted", fleet.State{Control: control, Reports: reports(2)}, plan.Plan{Halt: "strange agents"}, nil, 0, 0},
		{"more than fit a transaction", fleet.State{Control: control, Reports: reports(opsPerTxn + 1)}, plan.Plan{}, nil, 1, opsPerTxn},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			entries := []consul.Entry{{Key: f.keys.Operations()}}
			for _, node := range c.entries {
				entries = append(entries, consul.Entry{Key: f.keys.Goal(node)})
			}
			f.leads(func(ctx context.Context, wr *writer) error {
				err := wr.createEmptyKeys(ctx, entries, c.state, c.p)
				if len(wr.labels) != c.writes {
					t.Errorf("%d writes, want %d", len(wr.labels), c.writes)
				}
				return err
			})
			created, err := f.client.List(t.Context(), strings.TrimSuffix(f.keys.Goal("n0"), "n0"))
			if err != nil || len(created) != c.keys || slices.ContainsFunc(created, func(e consul.Entry) bool { return len(e.Value) > 0 }) {
				t.Errorf("%d keys, want %d: %v", len(created), c.keys, err)
			}
		})
	}
	for _, key := range []string{"goal/n0", "request/"} {
		f := newFixture(t, 1)
		key = f.keys.Prefix() + key
		f.put(key, []byte("theirs"))
		f.leads(func(ctx context.Context, wr *writer) error {
			if err := wr.createEmptyKeys(ctx, nil, fleet.State{Control: control, Reports: reports(1)}, plan.Plan{}); !errors.Is(err, consul.ErrConflict) {
				t.Errorf("the write: %v", err)
			}
			return nil
		})
		if got := f.value(key); got != "theirs" {
			t.Errorf("%s is %q now", key, got)
		}
	}
}

// TestWritesOfClaims checks that each Sentinel group gets a failover claim key, without overwriting
// a held claim (hazard S18).
func TestWritesOfClaims(t *testing.T) {
	t.Parallel()
	control := &fleet.Control{Format: fleet.Format, FleetID: "f"}
	many := map[string]fleet.Group{}
	for i := range opsPerTxn + 1 {
		many[fmt.Sprintf("g%d", i)] = fleet.Group{Topology: fleet.Sentinel}
	}
	for _, c := range []struct {
		name   string
		groups map[string]fleet.Group
		there  []string
		keys   int
	}{
		{"with sentinels", map[string]fleet.Group{"a": {Topology: fleet.Sentinel}, "b": {Topology: fleet.Sentinel}}, nil, 2},
		{"without", map[string]fleet.Group{"a": {Topology: fleet.Replication}}, nil, 0},
		{"one is there", map[string]fleet.Group{"a": {Topology: fleet.Sentinel}, "b": {Topology: fleet.Sentinel}}, []string{"a"}, 1},
		{"more than fit a transaction", many, nil, opsPerTxn},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			entries := []consul.Entry{{Key: f.keys.Operations()}}
			for _, group := range c.there {
				entries = append(entries, consul.Entry{Key: f.keys.Claim(group)})
			}
			f.leads(func(ctx context.Context, wr *writer) error {
				return wr.createEmptyKeys(ctx, entries, fleet.State{Control: control, Groups: c.groups}, plan.Plan{})
			})
			created, err := f.client.List(t.Context(), f.keys.Claims())
			if err != nil || len(created) != c.keys {
				t.Errorf("%d keys, want %d: %v", len(created), c.keys, err)
			}
		})
	}
	f := newFixture(t, 1)
	f.put(f.keys.Claim("a"), []byte("theirs"))
	f.leads(func(ctx context.Context, wr *writer) error {
		state := fleet.State{Control: control, Groups: map[string]fleet.Group{"a": {Topology: fleet.Sentinel}}}
		if err := wr.createEmptyKeys(ctx, nil, state, plan.Plan{}); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	if got := f.value(f.keys.Claim("a")); got != "theirs" {
		t.Errorf("the claim is %q now", got)
	}
}

// TestWritesOfManyEvents checks that an operation completes with one event per group, even if they
// exceed one transaction (hazard K3).
func TestWritesOfManyEvents(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.apply(fleet.SpecRecord{})
	op := fleet.Operation{Format: fleet.Format, ID: "r", Kind: fleet.OperationReplace, Node: "n9", Phase: fleet.OperationSettling}
	for i := range consul.MaxTxnOps + 1 {
		op.Groups = append(op.Groups, fmt.Sprintf("g%d", i))
	}
	b, err := records.Encode(op)
	errtest.Must(t, err)
	f.put(f.keys.Operation(op.ID), b)
	f.leads(func(ctx context.Context, wr *writer) error {
		for range 2 { // the second pass records what is left
			if _, err := wr.reconcile(ctx, f.entries()); err != nil {
				return err
			}
		}
		return nil
	})
	if done := f.loadState().Operations[op.ID]; done.Phase != fleet.OperationDone || f.events("completed (operation r)") != len(op.Groups) {
		t.Errorf("%d events tell of %d groups; the request is %+v", f.events("completed (operation r)"), len(op.Groups), done)
	}
}
