package coordinator

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// fixture is an in-memory Consul with fake node reports and a coordinator's settings.
type fixture struct {
	t      *testing.T
	server *devconsultest.Server
	addr   string
	client *consul.Client
	keys   fleet.Keys
	config specfile.CoordinatorConfig
	log    *lines
}

// lines is a log buffer that is safe for concurrent use.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

func newFixture(t *testing.T, nodes int) *fixture {
	t.Helper()
	f := &fixture{t: t, keys: fleet.KeysOf("shop"), log: &lines{}}
	f.server, f.addr = devconsultest.Start(t, devconsul.Options{MinTTL: 100 * time.Millisecond, TTLFactor: 1})
	f.client = devconsultest.Client(t, consul.Options{Address: f.addr})
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	f.config = specfile.CoordinatorConfig{Fleet: "shop", Name: "c1", KeyFile: filepath.Join(t.TempDir(), "key"),
		Consul: specfile.ConsulConfig{Address: f.addr}, LeaseTTL: fleet.Duration(10 * time.Second)}
	errtest.Must(t, key.WriteKey(f.config.KeyFile))
	f.report(nodes)
	return f
}

// report writes the first reports of nodes n0, n1, … under one session.
func (f *fixture) report(nodes int) {
	session, err := f.client.CreateSession(f.t.Context(), "nodes", time.Hour, 0)
	errtest.Must(f.t, err)
	for i := range nodes {
		node := fmt.Sprintf("n%d", i)
		b, err := records.Encode(fleet.Report{Format: fleet.Format, Node: node, Agent: node, Boot: node,
			Address: fmt.Sprintf("192.0.2.%d", i+1), At: time.Now(),
			Engines: []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "7.0.15"}}})
		errtest.Must(f.t, err)
		if _, err := f.client.Txn(f.t.Context(), consul.Lock(f.keys.Report(node), b, session)); err != nil {
			f.t.Fatal(err)
		}
	}
}

// groups returns n replication groups, each on all nodes.
func groups(n, nodes int) []fleet.GroupSpec {
	var out []fleet.GroupSpec
	for i := range n {
		g := fleet.GroupSpec{Name: fmt.Sprintf("g%d", i), Topology: fleet.Replication, Port: 7000 + i}
		for j := range nodes {
			g.Nodes = append(g.Nodes, fmt.Sprintf("n%d", j))
		}
		out = append(out, g)
	}
	return out
}

func (f *fixture) apply(rec fleet.SpecRecord) {
	f.t.Helper()
	rec.Format, rec.Spec.Fleet.Name = fleet.Format, "shop"
	b, err := records.Encode(rec)
	errtest.Must(f.t, err)
	if _, err := f.client.Txn(f.t.Context(), consul.Set(f.keys.Spec(), b)); err != nil {
		f.t.Fatal(err)
	}
}

// start runs a coordinator until the test ends.
func (f *fixture) start(hook effect.Hook) {
	log := logrus.New()
	log.SetOutput(f.log)
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, Options{Config: f.config, Log: log, Hook: hook}) }()
	f.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			f.t.Error(err)
		}
	})
}

func (f *fixture) loadState() fleet.State {
	f.t.Helper()
	state, err := records.LoadState(f.t.Context(), f.client, "shop", time.Now(), false)
	errtest.Must(f.t, err)
	return state
}

func (f *fixture) waitFor(what string, ok func() bool) {
	f.t.Helper()
	waittest.NoError(f.t, waittest.Limit, func() error {
		if ok() {
			return nil
		}
		return fmt.Errorf("%s; the log:\n%s", what, f.log)
	})
}

// formed reports whether all groups exist and every node has a committed goal that includes them.
func (f *fixture) formed(groups, nodes int) bool {
	state := f.loadState()
	if len(state.Groups) != groups || len(state.Goals) != nodes || state.Control == nil {
		return false
	}
	for _, g := range state.Goals {
		if len(g.Instances) != groups || g.Epoch > state.Control.Committed {
			return false
		}
	}
	return true
}

func (f *fixture) events(what string) int {
	f.t.Helper()
	entries, err := f.client.List(f.t.Context(), f.keys.Events())
	errtest.Must(f.t, err)
	n := 0
	for _, e := range entries {
		n += strings.Count(string(e.Value), what)
	}
	return n
}

// TestLargePlans checks plans that exceed a transaction's 128 operations or 512 KiB (hazard K3).
func TestLargePlans(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ groups, nodes int }{{140, 3}, {3, 90}} {
		t.Run(fmt.Sprintf("%d groups on %d nodes", c.groups, c.nodes), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, c.nodes)
			f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(c.groups, c.nodes)}})
			f.start(nil)
			f.waitFor("all groups formed", func() bool { return f.formed(c.groups, c.nodes) })
			if n := f.events("initial master is"); n != c.groups {
				t.Errorf("%d elections are in the history, want %d", n, c.groups)
			}
		})
	}
}

// TestLostAnswers checks that a write whose response is lost takes effect once and keeps its event.
func TestLostAnswers(t *testing.T) {
	t.Parallel()
	for _, label := range []effect.Label{LabelDecision, LabelGoals, LabelCommit} {
		t.Run(string(label), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 70)
			f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 70)}})
			var once sync.Once
			f.start(func(_ context.Context, l effect.Label, at effect.Point) error {
				if l == label && at == effect.Before {
					once.Do(func() {
						f.server.SetFaults(devconsultest.Faults{Path: "/v1/txn", Drop: true, AfterEffect: true})
						go func() { // keep the fault until a response is lost
							_ = waittest.Poll(t.Context(), waittest.Limit, func() error {
								if f.log.count("a write to Consul failed") == 0 {
									return errors.New("no write has failed") // asserted below
								}
								return nil
							})
							f.server.SetFaults(devconsultest.Faults{})
						}()
					})
				}
				return nil
			})
			f.waitFor("the group formed", func() bool { return f.formed(1, 70) })
			state := f.loadState()
			for node, g := range state.Goals {
				if g.Instances[0].GroupID != state.Groups["g0"].ID {
					t.Errorf("the goal of %s is of another decision", node)
				}
			}
			if n := f.events("initial master is"); n != 1 {
				t.Errorf("the election is reported %d times", n)
			}
			if f.log.count("a write to Consul failed") == 0 {
				t.Error("no answer was lost")
			}
		})
	}
}

// TestAStalePlanIsNotWritten checks that two plans never share an epoch. An agent that followed the
// first would miss the second.
func TestAStalePlanIsNotWritten(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 3)
	log := logrus.New()
	log.SetOutput(f.log)
	key, err := secret.LoadKey(f.config.KeyFile)
	errtest.Must(t, err)
	d := &daemon{name: "c1", fleet: "shop", keys: f.keys, client: f.client, key: key, effects: effect.New(nil), log: log, now: time.Now}
	err = f.client.Lease(f.keys.Lease(), "c1", time.Minute, 0).Run(t.Context(), func(ctx context.Context, held *consul.Held) error {
		a := d.newTerm(held)
		state := fleet.State{}
		first := plan.Plan{FleetID: "f", Epoch: 1, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 1}}}
		if err := a.write(ctx, state, first); err != nil {
			return err
		}
		state.Control = &fleet.Control{Format: fleet.Format, FleetID: "f", Committed: 1}
		stale := a.controlIndex
		second := plan.Plan{Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 2}}}
		if err := a.write(ctx, state, second); err != nil {
			return err
		}
		for name, p := range map[string]plan.Plan{
			"goals":   {Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n2", Epoch: 2}}},
			"a phase": {Update: []fleet.Group{{Format: fleet.Format, Name: "g", Phase: fleet.PhaseVerifying}}},
		} {
			a.controlIndex = stale
			if err := a.write(ctx, state, p); !errors.Is(err, consul.ErrConflict) || errors.Is(err, consul.ErrLeaseLost) {
				t.Errorf("%s planned upon old records: %v", name, err)
			}
		}
		return nil
	})
	errtest.Must(t, err)
	if state := f.loadState(); len(state.Goals) != 1 || len(state.Groups) != 0 || state.Control.Committed != 2 {
		t.Errorf("goals %v, groups %v, control %+v", state.Goals, state.Groups, state.Control)
	}
}

// TestAPasswordForAnotherKey checks that such a password blocks only its group and is reported
// once.
func TestAPasswordForAnotherKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 3)
	other, err := secret.GenerateKey()
	errtest.Must(t, err)
	password, err := secret.NewPassword("a-password-of-the-operator")
	errtest.Must(t, err)
	sealed, err := secret.Encrypt(other.Recipient(), password)
	errtest.Must(t, err)
	f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 3)}, Passwords: map[string]string{"g0": sealed}})
	f.start(nil)
	f.waitFor("the other group formed", func() bool { return f.formed(1, 3) })
	f.waitFor("the refusal is reported", func() bool { return f.events("cannot be created yet") > 0 })
	time.Sleep(time.Second) // allow time for a duplicate
	if n, logged := f.events("cannot be created yet"), f.log.count("start the coordinators with the key that encrypted it"); n != 1 || logged != 1 {
		t.Errorf("reported %d times, logged %d times, want once", n, logged)
	}
	if n := f.log.count("a write to Consul failed"); n != 0 {
		t.Errorf("%d writes failed", n)
	}
}
