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
)

// writer is a leadership term that records the labels of its writes.
type writer struct {
	*term
	labels []effect.Label
}

// leads runs do under the lease, with a clock that advances one second per read.
func (s *scene) leads(do func(ctx context.Context, wr *writer) error) {
	s.t.Helper()
	key, err := secret.LoadKey(s.config.KeyFile)
	if err != nil {
		s.t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(s.log)
	clock := time.Unix(1000, 0)
	wr := &writer{}
	d := &daemon{name: "c1", fleet: "shop", keys: s.keys, client: s.client, key: key, log: log, random: rand.Reader, ids: ulid.Monotonic(rand.Reader, 0), newUUID: rand.Text,
		now: func() time.Time { clock = clock.Add(time.Second); return clock }}
	d.effects = effect.New(func(_ context.Context, l effect.Label, at effect.Point) error {
		if at == effect.Before {
			wr.labels = append(wr.labels, l)
		}
		return nil
	})
	err = s.client.Lease(s.keys.Lease(), "c1", time.Minute, 0).Run(s.t.Context(), func(ctx context.Context, held *consul.Held) error {
		spec, _, err := s.client.Get(ctx, s.keys.Spec())
		if err != nil {
			return err
		}
		wr.term = d.newTerm(held)
		wr.specIndex = spec.Index
		return do(ctx, wr)
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) put(key string, value []byte) {
	s.t.Helper()
	if _, err := s.client.Txn(s.t.Context(), consul.Set(key, value)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) value(key string) string {
	s.t.Helper()
	e, _, err := s.client.Get(s.t.Context(), key)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(e.Value)
}

// entries returns all records, as a watch would.
func (s *scene) entries() []consul.Entry {
	s.t.Helper()
	entries, err := s.client.List(s.t.Context(), s.keys.Prefix())
	if err != nil {
		s.t.Fatal(err)
	}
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
			s := newScene(t, 1)
			s.apply(fleet.SpecRecord{})
			s.put(c.key, []byte("theirs"))
			s.leads(func(ctx context.Context, wr *writer) error {
				if err := wr.write(ctx, fleet.State{Spec: &fleet.SpecRecord{}}, c.p); !errors.Is(err, consul.ErrConflict) {
					t.Errorf("the write: %v", err)
				}
				return nil
			})
			if got := s.value(c.key); got != "theirs" {
				t.Errorf("it is %q now", got)
			}
		})
	}
}

// TestWritesOfAnAdoption checks that the group is created only if its operation is unchanged.
func TestWritesOfAnAdoption(t *testing.T) {
	t.Parallel()
	for paused, want := range map[string]error{"": nil, "an operator": consul.ErrConflict} {
		s := newScene(t, 1)
		s.apply(fleet.SpecRecord{})
		r := fleet.Operation{Format: fleet.Format, ID: ulid.Make().String(), Kind: fleet.OperationAdopt, Groups: []string{"g0"}, Phase: fleet.OperationRunning}
		write := func() {
			b, err := records.Encode(r)
			if err != nil {
				t.Fatal(err)
			}
			s.put(s.keys.Operation(r.ID), b)
		}
		write()
		s.leads(func(ctx context.Context, wr *writer) error {
			w := s.world()
			wr.beginPass(s.entries(), w)
			if r.Paused = paused; paused != "" {
				write()
			}
			p := plan.Plan{Create: []fleet.Group{{Format: fleet.Format, Name: "g0", ID: "g0", CredentialsVersion: 1}}}
			if err := wr.write(ctx, w, p); !errors.Is(err, want) {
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
	s := newScene(t, 1)
	s.apply(fleet.SpecRecord{})
	s.leads(func(ctx context.Context, wr *writer) error {
		return wr.write(ctx, s.world(), elected)
	})
	if w := s.world(); len(w.Groups) != 2 || s.value(s.keys.Secret("g0")) == "" || s.events("elected") != 1 || s.events("corrected") != 1 {
		t.Errorf("the groups are %v; told %d and %d times", w.Groups, s.events("elected"), s.events("corrected"))
	}

	// The election must fail if the spec changed after it was read.
	s = newScene(t, 1)
	s.apply(fleet.SpecRecord{})
	s.leads(func(ctx context.Context, wr *writer) error {
		s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 1)}})
		if err := wr.write(ctx, fleet.State{Spec: &fleet.SpecRecord{}}, elected); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	if w := s.world(); len(w.Groups) > 0 {
		t.Errorf("the groups are %v", w.Groups)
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
			s := newScene(t, 1)
			s.leads(func(ctx context.Context, wr *writer) error {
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
	if err != nil {
		t.Fatal(err)
	}
	password, err := secret.NewPassword("a-password-of-the-operator")
	if err != nil {
		t.Fatal(err)
	}
	s := newScene(t, 1)
	s.leads(func(_ context.Context, wr *writer) error {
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
			w := fleet.State{Spec: &fleet.SpecRecord{Passwords: map[string]string{"g0": c.given}}}
			rec, err := wr.newSecret(w, fleet.Group{Name: "g0", ID: "id", CredentialsVersion: 1})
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
	s := newScene(t, 1)
	s.leads(func(ctx context.Context, wr *writer) error {
		w := fleet.State{}
		if err := wr.write(ctx, w, plan.Plan{FleetID: "f", Epoch: 7, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 7}}}); err != nil {
			return err
		}
		if wr.writtenIndex == 0 || wr.writtenIndex != wr.controlIndex || !wr.wroteAt.Equal(time.Unix(1002, 0)) {
			t.Errorf("after two transactions: written %d at %s, control %d", wr.writtenIndex, wr.wroteAt, wr.controlIndex)
		}
		before := wr.writtenIndex
		if err := wr.write(ctx, s.world(), plan.Plan{Update: []fleet.Group{{Format: fleet.Format, Name: "g", ID: "g", Phase: fleet.PhaseVerifying}}}); err != nil {
			return err
		}
		if wr.writtenIndex <= before {
			t.Errorf("a write at index %d leaves %d as the last one", before, wr.writtenIndex)
		}
		return nil
	})
	if w := s.world(); w.Control.Committed != 7 || len(w.Groups) != 1 {
		t.Errorf("control %+v, groups %v", w.Control, w.Groups)
	}
}

// TestWritesOfAStalePlanStopAtTheFirstBatch checks that a stale multi-transaction plan writes no
// goals.
func TestWritesOfAStalePlanStopAtTheFirstBatch(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	var goals []fleet.Goal
	for i := range 2 * opsPerTxn {
		goals = append(goals, fleet.Goal{Format: fleet.Format, Node: fmt.Sprintf("n%d", i), Epoch: 1})
	}
	s.leads(func(ctx context.Context, wr *writer) error {
		s.put(s.keys.Control(), []byte("theirs")) // committed since, by another plan
		if err := wr.write(ctx, fleet.State{}, plan.Plan{Epoch: 1, Goals: goals}); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	entries, err := s.client.List(t.Context(), strings.TrimSuffix(s.keys.Goal("n0"), "n0"))
	if err != nil || len(entries) != 0 {
		t.Errorf("%d goals are written: %v", len(entries), err)
	}
}

// TestAPlanUponGroupsThatAreGone checks that no goal is written from a record lost in a
// Consul restore that kept the last commit (promises one-election and resumable).
func TestAPlanUponGroupsThatAreGone(t *testing.T) {
	t.Parallel()
	begun := func(t *testing.T, do func(ctx context.Context, s *scene, wr *writer) error) {
		t.Parallel()
		s := newScene(t, 3)
		s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 3)}})
		s.leads(func(ctx context.Context, wr *writer) error {
			if _, err := wr.reconcile(ctx, s.entries()); err != nil {
				return err
			}
			if err := do(ctx, s, wr); !errors.Is(err, consul.ErrConflict) {
				t.Errorf("the write: %v", err)
			}
			return nil
		})
		if w := s.world(); w.Control.Committed != 1 {
			t.Errorf("epoch %d is committed", w.Control.Committed)
		}
	}
	t.Run("elected", func(t *testing.T) {
		begun(t, func(ctx context.Context, s *scene, wr *writer) error {
			w, saved := s.world(), s.server.Snapshot()
			p := plan.Plan{Epoch: 2, Create: []fleet.Group{{Format: fleet.Format, Name: "g1", ID: "g1", CredentialsVersion: 1}},
				Goals: []fleet.Goal{{Format: fleet.Format, Node: "n0", Epoch: 2}}}
			if err := wr.writeDecisions(ctx, w, p); err != nil {
				return err
			}
			s.server.Restore(saved)
			return wr.writeGoals(ctx, w, p)
		})
	})
	t.Run("changed", func(t *testing.T) {
		begun(t, func(ctx context.Context, s *scene, wr *writer) error {
			g, saved := s.world().Groups["g0"], s.server.Snapshot()
			g.Looking, g.Phase = "", fleet.PhaseServing
			b, err := records.Encode(g)
			if err != nil {
				return err
			}
			s.put(s.keys.Group("g0"), b)
			read := s.entries()
			s.server.Restore(saved)
			_, err = wr.reconcile(ctx, read)
			return err
		})
	})
	keys := fleet.KeysOf("shop")
	for name, key := range map[string]string{"the spec": keys.Spec(), "an operation": keys.Operation("r1")} {
		t.Run(name, func(t *testing.T) {
			begun(t, func(ctx context.Context, s *scene, wr *writer) error {
				w, saved := s.world(), s.server.Snapshot()
				s.put(key, []byte("{}"))
				wr.beginPass(s.entries(), w)
				s.server.Restore(saved)
				return wr.writeGoals(ctx, w, plan.Plan{Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n0", Epoch: 2}}})
			})
		})
	}
}

// TestWritesOfALargePlan checks that the last of several transactions commits the plan.
func TestWritesOfALargePlan(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	p := plan.Plan{FleetID: "f", Epoch: 1}
	for i := range 2*opsPerTxn + 1 {
		p.Goals = append(p.Goals, fleet.Goal{Format: fleet.Format, Node: fmt.Sprintf("n%d", i), Epoch: 1})
	}
	s.leads(func(ctx context.Context, wr *writer) error {
		err := wr.write(ctx, fleet.State{}, p)
		if d := cmp.Diff([]effect.Label{LabelDecision, LabelGoals, LabelGoals, LabelCommit}, wr.labels); d != "" {
			t.Errorf("the labels (-want +got):\n%s", d)
		}
		return err
	})
	if w := s.world(); len(w.Goals) != len(p.Goals) || w.Control.Committed != 1 {
		t.Errorf("%d goals, and the control record %+v", len(w.Goals), w.Control)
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
		w       fleet.State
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
			s := newScene(t, 1)
			entries := []consul.Entry{{Key: s.keys.Operations()}}
			for _, node := range c.entries {
				entries = append(entries, consul.Entry{Key: s.keys.Goal(node)})
			}
			s.leads(func(ctx context.Context, wr *writer) error {
				err := wr.createEmptyKeys(ctx, entries, c.w, c.p)
				if len(wr.labels) != c.writes {
					t.Errorf("%d writes, want %d", len(wr.labels), c.writes)
				}
				return err
			})
			made, err := s.client.List(t.Context(), strings.TrimSuffix(s.keys.Goal("n0"), "n0"))
			if err != nil || len(made) != c.keys || slices.ContainsFunc(made, func(e consul.Entry) bool { return len(e.Value) > 0 }) {
				t.Errorf("%d keys, want %d: %v", len(made), c.keys, err)
			}
		})
	}
	for _, key := range []string{"goal/n0", "request/"} {
		s := newScene(t, 1)
		key = s.keys.Prefix() + key
		s.put(key, []byte("theirs"))
		s.leads(func(ctx context.Context, wr *writer) error {
			if err := wr.createEmptyKeys(ctx, nil, fleet.State{Control: control, Reports: reports(1)}, plan.Plan{}); !errors.Is(err, consul.ErrConflict) {
				t.Errorf("the write: %v", err)
			}
			return nil
		})
		if got := s.value(key); got != "theirs" {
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
			s := newScene(t, 1)
			entries := []consul.Entry{{Key: s.keys.Operations()}}
			for _, group := range c.there {
				entries = append(entries, consul.Entry{Key: s.keys.Claim(group)})
			}
			s.leads(func(ctx context.Context, wr *writer) error {
				return wr.createEmptyKeys(ctx, entries, fleet.State{Control: control, Groups: c.groups}, plan.Plan{})
			})
			made, err := s.client.List(t.Context(), s.keys.Claims())
			if err != nil || len(made) != c.keys {
				t.Errorf("%d keys, want %d: %v", len(made), c.keys, err)
			}
		})
	}
	s := newScene(t, 1)
	s.put(s.keys.Claim("a"), []byte("theirs"))
	s.leads(func(ctx context.Context, wr *writer) error {
		w := fleet.State{Control: control, Groups: map[string]fleet.Group{"a": {Topology: fleet.Sentinel}}}
		if err := wr.createEmptyKeys(ctx, nil, w, plan.Plan{}); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the write: %v", err)
		}
		return nil
	})
	if got := s.value(s.keys.Claim("a")); got != "theirs" {
		t.Errorf("the claim is %q now", got)
	}
}

// TestWritesOfManyEvents checks that an operation completes with one event per group, even if they
// exceed one transaction (hazard K3).
func TestWritesOfManyEvents(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	s.apply(fleet.SpecRecord{})
	r := fleet.Operation{Format: fleet.Format, ID: "r", Kind: fleet.OperationReplace, Node: "n9", Phase: fleet.OperationSettling}
	for i := range consul.MaxTxnOps + 1 {
		r.Groups = append(r.Groups, fmt.Sprintf("g%d", i))
	}
	b, err := records.Encode(r)
	if err != nil {
		t.Fatal(err)
	}
	s.put(s.keys.Operation(r.ID), b)
	s.leads(func(ctx context.Context, wr *writer) error {
		for range 2 { // the second pass records what is left
			if _, err := wr.reconcile(ctx, s.entries()); err != nil {
				return err
			}
		}
		return nil
	})
	if done := s.world().Requests[r.ID]; done.Phase != fleet.OperationDone || s.events("completed (operation r)") != len(r.Groups) {
		t.Errorf("%d events tell of %d groups; the request is %+v", s.events("completed (operation r)"), len(r.Groups), done)
	}
}
