package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lost is a Consul that has the agents' offers but no fleet records.
type lost struct {
	t     *testing.T
	stand *devconsultest.Server
	o     Options
	keys  fleet.Keys
}

// empty starts an empty in-memory Consul.
func empty(t *testing.T) *lost {
	t.Helper()
	stand, client := devconsultest.Connect(t, devconsul.Options{MinTTL: 100 * time.Millisecond, TTLFactor: 1})
	l := &lost{t: t, stand: stand, keys: fleet.KeysOf("shop")}
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	l.o = Options{Client: client, Fleet: "shop", Key: key, Who: "a test", Effects: effect.New(nil), Now: time.Now}
	return l
}

// offer writes the offers of n nodes for a group without sentinels.
func (l *lost) offer(n int) {
	l.t.Helper()
	password, err := secret.NewPassword("a-password-for-this-test")
	errtest.Must(l.t, err)
	text, err := secret.Encrypt(l.o.Key.Recipient(), password)
	errtest.Must(l.t, err)
	sec := fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "M", Version: 1, Recipient: l.o.Key.Recipient(), Sealed: text}
	base := fleet.InstanceGoal{
		Group: "main", GroupID: "M", Kind: fleet.KindRedis, Topology: fleet.Replication, Engine: fleet.EngineRedis, Service: "shop-main",
		Assigned: fleet.Running, SecretVersion: 1, ID: fleet.NewInstanceID(fleet.KindRedis, "main", 6379),
	}
	var all []fleet.Member
	for i := range n {
		all = append(all, fleet.Member{Node: node(i), Addr: fleet.Addr{Host: fmt.Sprintf("10.0.0.%d", i+1), Port: 6379}})
	}
	base.Servers = all[:min(n, 3)] // any further nodes are former members
	var ops []consul.Op
	for i, m := range all {
		inst := base
		inst.Addr = m.Addr
		goal := fleet.Goal{Format: fleet.Format, FleetID: "F", Node: m.Node, Epoch: 7, Instances: []fleet.InstanceGoal{inst}}
		ops = append(ops, l.set(l.keys.Recovery(m.Node), fleet.Recovery{
			Format: fleet.Format, Node: m.Node, Agent: "agent-" + m.Node, FleetID: "F", Epoch: 7, Goal: goal, Secrets: []fleet.Secret{sec},
		}), l.set(l.keys.Report(m.Node), fleet.Report{Format: fleet.Format, Node: node(i), FleetID: "F", Epoch: 7, Address: m.Addr.Host}))
	}
	for chunk := range slices.Chunk(ops, 20) {
		if _, err := l.o.Client.Txn(l.t.Context(), chunk...); err != nil {
			l.t.Fatal(err)
		}
	}
}

func node(i int) string { return fmt.Sprintf("n%03d", i+1) }

func (l *lost) set(key string, v any) consul.Op {
	l.t.Helper()
	b, err := records.Encode(v)
	errtest.Must(l.t, err)
	return consul.Set(key, b)
}

func (l *lost) put(key string, v any) {
	l.t.Helper()
	if _, err := l.o.Client.Txn(l.t.Context(), l.set(key, v)); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lost) planRecovery() Finding {
	l.t.Helper()
	f, err := Plan(l.t.Context(), l.o)
	errtest.Must(l.t, err)
	return f
}

// records returns the rebuilt records by key, without timestamps.
func (l *lost) records() map[string]string {
	l.t.Helper()
	entries, err := l.o.Client.List(l.t.Context(), l.keys.Prefix())
	errtest.Must(l.t, err)
	out := map[string]string{}
	for _, e := range entries {
		switch {
		case e.Key == l.keys.Group("main"):
			g, err := records.Decode[fleet.Group](e.Key, e.Value)
			errtest.Must(l.t, err)
			out[e.Key] = g.ID + string(g.Phase)
		case isRecord(l.keys, e.Key), e.Key == l.keys.Spec(), e.Key == l.keys.Control():
			out[e.Key] = string(e.Value)
		}
	}
	return out
}

// TestCuts interrupts a recovery before and after each effect. A second run must produce the same
// records, and only the last effect commits them (promise resumable).
func TestCuts(t *testing.T) {
	t.Parallel()
	want := map[int]map[string]string{}
	for _, nodes := range []int{3, 70} { // 70 goals exceed one transaction
		whole := empty(t)
		whole.offer(nodes)
		errtest.Must(t, Write(t.Context(), whole.o, whole.planRecovery()))
		want[nodes] = whole.records()
	}
	for _, label := range Labels() {
		for _, at := range []effect.Point{effect.Before, effect.After} {
			t.Run(fmt.Sprintf("%s %s", at, label), func(t *testing.T) {
				t.Parallel()
				nodes := 3
				if label == LabelRecords {
					nodes = 70
				}
				l := empty(t)
				l.offer(nodes)
				cutAt(t, l, label, at)
				got := l.records()
				if len(got) != nodes+4 {
					t.Errorf("%d records, want a goal for each of %d nodes, group, secret, spec and control", len(got), nodes)
				}
				for _, key := range []string{l.keys.Secret("main"), l.keys.Control()} { // each run has its own fleet key
					delete(got, key)
				}
				for key, value := range got {
					if value != want[nodes][key] {
						t.Errorf("%s is %s, want %s", key, value, want[nodes][key])
					}
				}
			})
		}
	}
}

// cutAt interrupts one run and then runs again, unless the first had committed.
func cutAt(t *testing.T, l *lost, label effect.Label, at effect.Point) {
	t.Helper()
	errCut := errors.New("cut here")
	cut, mortal := false, l.o
	mortal.Effects = effect.New(func(_ context.Context, now effect.Label, p effect.Point) error {
		if cut = cut || now == label && p == at; cut {
			return errCut
		}
		return nil
	})
	if err := Write(t.Context(), mortal, l.planRecovery()); !errors.Is(err, errCut) {
		t.Fatalf("the cut gave %v", err)
	}
	_, counts, err := l.o.Client.Get(t.Context(), l.keys.Control())
	if done := label == LabelCommit && at == effect.After; err != nil || counts != done {
		t.Fatalf("the control record is there: %v, want %v (%v)", counts, done, err)
	}
	if counts {
		return
	}
	left := l.planRecovery()
	if wrote := label == LabelRecords && at == effect.After || label == LabelCommit; wrote != (len(left.There) > 0) {
		t.Errorf("after the cut %d records are there", len(left.There))
	}
	errtest.Must(t, Write(t.Context(), l.o, left))
}

// TestACoordinatorsPlanIsNotCrossed checks that nothing is written if a control record appears
// during recovery.
func TestACoordinatorsPlanIsNotCrossed(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(3)
	shown := l.planRecovery()
	o := l.o
	o.Effects = effect.New(func(_ context.Context, label effect.Label, at effect.Point) error {
		if label == LabelRecords && at == effect.Before {
			l.put(l.keys.Control(), fleet.Control{Format: fleet.Format, FleetID: "another"})
		}
		return nil
	})
	err := Write(t.Context(), o, shown)
	if !errors.Is(err, consul.ErrConflict) || !strings.Contains(err.Error(), l.keys.Control()) {
		t.Fatalf("it gave %v", err)
	}
	if got := l.records(); len(got) != 1 {
		t.Errorf("other records were written: %v", got)
	}
}

// TestAnotherKey checks that recovery with another fleet's key is refused.
func TestAnotherKey(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(2)
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	l.o.Key = key
	if f := l.planRecovery(); !strings.Contains(strings.Join(f.Refused, "\n"), "the password of group main") {
		t.Errorf("refused for %q", f.Refused)
	}
}

// TestGivenSpec checks that the operator's spec is used, with the current encrypted password, if it
// matches the goals. Otherwise each difference is reported.
func TestGivenSpec(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(3)
	reported := l.planRecovery().Spec.Spec
	given := reported
	given.Groups = slices.Clone(reported.Groups)
	given.Groups[0].Prefer, given.Groups[0].Password = node(1), fleet.PasswordSpec{File: "password.txt"}
	given.Groups[0].Backup.To = "/mnt/backups"
	l.o.Spec = &given
	f := l.planRecovery()
	if len(f.Refused) > 0 || f.Spec.Spec.Groups[0].Backup.To == "" || f.Spec.Spec.Groups[0].Prefer != node(1) || f.Spec.Passwords["main"] != f.Plan.Secrets[0].Sealed {
		t.Errorf("refused %q, spec %+v", f.Refused, f.Spec)
	}
	given.Groups[0].Port = 7000
	l.o.OmittedPorts = map[string]ports.Omitted{"main": {Server: true}}
	if f = l.planRecovery(); len(f.Refused) > 0 || f.Spec.Spec.Groups[0].Port != 6379 {
		t.Errorf("a port that the file omits: refused %q, spec %+v", f.Refused, f.Spec)
	}
	l.o.OmittedPorts = nil
	given.Groups = append(given.Groups, fleet.GroupSpec{Name: "more", Topology: fleet.Replication, Nodes: []string{node(0)}, Port: 7001})
	f = l.planRecovery()
	if d := cmp.Diff([]string{
		"the given spec does not match the agents' goals: group main: port is 6379, not 7000",
		"the given spec does not match the agents' goals: group more is not in any goal: apply it after the recovery, unless all of its nodes are missing",
	}, f.Refused); d != "" {
		t.Error(d)
	}
}

// TestOfferThatCannotBeRead checks that an unreadable offer is not treated as missing.
func TestOfferThatCannotBeRead(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(2)
	if _, err := l.o.Client.Txn(t.Context(), consul.Set(l.keys.Recovery(node(1)), []byte("{half"))); err != nil {
		t.Fatal(err)
	}
	l.o.Without = []string{node(1)}
	if f := l.planRecovery(); !strings.Contains(strings.Join(f.Refused, "\n"), l.keys.Recovery(node(1))+": the record cannot be read") {
		t.Errorf("refused for %q", f.Refused)
	}
}

// TestASpecTooLargeForOneRecord checks that the spec is stored per group, even after an
// interruption.
func TestASpecTooLargeForOneRecord(t *testing.T) {
	t.Parallel()
	l := empty(t)
	l.offer(3)
	spec := l.planRecovery().Spec.Spec
	spec.Groups[0].Password = fleet.PasswordSpec{File: strings.Repeat("x", maxInlineSpec)} // a field that goals do not carry
	l.o.Spec = &spec
	cutAt(t, l, LabelCommit, effect.Before)
	entries, err := l.o.Client.List(t.Context(), l.keys.Spec())
	errtest.Must(t, err)
	stored, err := records.SpecOf("shop", entries)
	if err != nil || !stored.ByGroup || len(entries) != 2 || stored.Record.Spec.Groups[0].Password != spec.Groups[0].Password {
		t.Errorf("by group: %t, in %d keys; %v", stored.ByGroup, len(entries), err)
	}
}
