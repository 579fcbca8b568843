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
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// scene is an in-memory Consul with fake node reports and a coordinator's settings.
type scene struct {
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

func newScene(t *testing.T, nodes int) *scene {
	t.Helper()
	s := &scene{t: t, keys: fleet.KeysOf("shop"), log: &lines{}}
	s.server, s.addr = devconsultest.Start(t, devconsul.Options{MinTTL: 100 * time.Millisecond, TTLFactor: 1})
	s.client = devconsultest.Client(t, consul.Options{Address: s.addr})
	key, err := secret.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	s.config = specfile.CoordinatorConfig{Fleet: "shop", Name: "c1", KeyFile: filepath.Join(t.TempDir(), "key"),
		Consul: specfile.ConsulConfig{Address: s.addr}, LeaseTTL: fleet.Duration(10 * time.Second)}
	if err := key.WriteKey(s.config.KeyFile); err != nil {
		t.Fatal(err)
	}
	s.report(nodes)
	return s
}

// report writes the first reports of nodes n0, n1, … under one session.
func (s *scene) report(nodes int) {
	session, err := s.client.CreateSession(s.t.Context(), "nodes", time.Hour, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	for i := range nodes {
		node := fmt.Sprintf("n%d", i)
		b, err := records.Encode(fleet.Report{Format: fleet.Format, Node: node, Agent: node, Boot: node,
			Address: fmt.Sprintf("192.0.2.%d", i+1), At: time.Now(),
			Engines: []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "7.0.15"}}})
		if err != nil {
			s.t.Fatal(err)
		}
		if _, err := s.client.Txn(s.t.Context(), consul.Lock(s.keys.Report(node), b, session)); err != nil {
			s.t.Fatal(err)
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

func (s *scene) apply(rec fleet.SpecRecord) {
	s.t.Helper()
	rec.Format, rec.Spec.Fleet.Name = fleet.Format, "shop"
	b, err := records.Encode(rec)
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.client.Txn(s.t.Context(), consul.Set(s.keys.Spec(), b)); err != nil {
		s.t.Fatal(err)
	}
}

// start runs a coordinator until the test ends.
func (s *scene) start(hook effect.Hook) {
	log := logrus.New()
	log.SetOutput(s.log)
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, Options{Config: s.config, Log: log, Hook: hook}) }()
	s.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
}

func (s *scene) world() fleet.State {
	s.t.Helper()
	w, err := records.LoadState(s.t.Context(), s.client, "shop", time.Now(), false)
	if err != nil {
		s.t.Fatal(err)
	}
	return w
}

func (s *scene) waitFor(what string, ok func() bool) {
	s.t.Helper()
	waittest.NoError(s.t, waittest.Limit, func() error {
		if ok() {
			return nil
		}
		return fmt.Errorf("%s; the log:\n%s", what, s.log)
	})
}

// formed reports whether all groups exist and every node has a committed goal that includes them.
func (s *scene) formed(groups, nodes int) bool {
	w := s.world()
	if len(w.Groups) != groups || len(w.Goals) != nodes || w.Control == nil {
		return false
	}
	for _, g := range w.Goals {
		if len(g.Instances) != groups || g.Epoch > w.Control.Committed {
			return false
		}
	}
	return true
}

func (s *scene) events(what string) int {
	s.t.Helper()
	entries, err := s.client.List(s.t.Context(), s.keys.Events())
	if err != nil {
		s.t.Fatal(err)
	}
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
			s := newScene(t, c.nodes)
			s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(c.groups, c.nodes)}})
			s.start(nil)
			s.waitFor("all groups formed", func() bool { return s.formed(c.groups, c.nodes) })
			if n := s.events("initial master is"); n != c.groups {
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
			s := newScene(t, 70)
			s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 70)}})
			var once sync.Once
			s.start(func(_ context.Context, l effect.Label, at effect.Point) error {
				if l == label && at == effect.Before {
					once.Do(func() {
						s.server.SetFaults(devconsultest.Faults{Path: "/v1/txn", Drop: true, AfterEffect: true})
						go func() { // keep the fault until a response is lost
							_ = waittest.Poll(t.Context(), waittest.Limit, func() error {
								if s.log.count("a write to Consul failed") == 0 {
									return errors.New("no write has failed") // asserted below
								}
								return nil
							})
							s.server.SetFaults(devconsultest.Faults{})
						}()
					})
				}
				return nil
			})
			s.waitFor("the group formed", func() bool { return s.formed(1, 70) })
			w := s.world()
			for node, g := range w.Goals {
				if g.Instances[0].GroupID != w.Groups["g0"].ID {
					t.Errorf("the goal of %s is of another decision", node)
				}
			}
			if n := s.events("initial master is"); n != 1 {
				t.Errorf("the election is told %d times", n)
			}
			if s.log.count("a write to Consul failed") == 0 {
				t.Error("no answer was lost")
			}
		})
	}
}

// TestAStalePlanIsNotWritten checks that two plans never share an epoch. An agent that followed the
// first would miss the second.
func TestAStalePlanIsNotWritten(t *testing.T) {
	t.Parallel()
	s := newScene(t, 3)
	log := logrus.New()
	log.SetOutput(s.log)
	key, err := secret.LoadKey(s.config.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	d := &daemon{name: "c1", fleet: "shop", keys: s.keys, client: s.client, key: key, effects: effect.New(nil), log: log, now: time.Now}
	err = s.client.Lease(s.keys.Lease(), "c1", time.Minute, 0).Run(t.Context(), func(ctx context.Context, held *consul.Held) error {
		a := d.newTerm(held)
		w := fleet.State{}
		first := plan.Plan{FleetID: "f", Epoch: 1, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 1}}}
		if err := a.write(ctx, w, first); err != nil {
			return err
		}
		w.Control = &fleet.Control{Format: fleet.Format, FleetID: "f", Committed: 1}
		stale := a.controlIndex
		second := plan.Plan{Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n1", Epoch: 2}}}
		if err := a.write(ctx, w, second); err != nil {
			return err
		}
		for name, p := range map[string]plan.Plan{
			"goals":   {Epoch: 2, Goals: []fleet.Goal{{Format: fleet.Format, Node: "n2", Epoch: 2}}},
			"a phase": {Update: []fleet.Group{{Format: fleet.Format, Name: "g", Phase: fleet.PhaseVerifying}}},
		} {
			a.controlIndex = stale
			if err := a.write(ctx, w, p); !errors.Is(err, consul.ErrConflict) || errors.Is(err, consul.ErrLeaseLost) {
				t.Errorf("%s planned upon old records: %v", name, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if w := s.world(); len(w.Goals) != 1 || len(w.Groups) != 0 || w.Control.Committed != 2 {
		t.Errorf("goals %v, groups %v, control %+v", w.Goals, w.Groups, w.Control)
	}
}

// TestAPasswordForAnotherKey checks that such a password blocks only its group and is reported
// once.
func TestAPasswordForAnotherKey(t *testing.T) {
	t.Parallel()
	s := newScene(t, 3)
	other, err := secret.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	password, err := secret.NewPassword("a-password-of-the-operator")
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := secret.Encrypt(other.Recipient(), password)
	if err != nil {
		t.Fatal(err)
	}
	s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 3)}, Passwords: map[string]string{"g0": sealed}})
	s.start(nil)
	s.waitFor("the other group formed", func() bool { return s.formed(1, 3) })
	s.waitFor("the refusal told", func() bool { return s.events("cannot be created yet") > 0 })
	time.Sleep(time.Second) // allow time for a duplicate
	if n, logged := s.events("cannot be created yet"), s.log.count("start the coordinators with the key that encrypted it"); n != 1 || logged != 1 {
		t.Errorf("told %d times, logged %d times, want once", n, logged)
	}
	if n := s.log.count("a write to Consul failed"); n != 0 {
		t.Errorf("%d writes failed", n)
	}
}
