package stored

import (
	"crypto/tls"
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// TestNodeFiles checks that today's types keep every field of a node's files.
func TestNodeFiles(t *testing.T) {
	eachRelease(t, firstRelease, func(_ *testing.T, r release) {
		r.openAll([]kind{
			{"n1/*.toml", firstRelease, nil}, // written by capture
			{"n1/state/node.json", firstRelease, plain[state.Node]},
			{"n1/state/session.json", firstRelease, plain[string]},
			{"n1/state/goal.json", firstRelease, plain[fleet.Goal]},
			{"n1/state/secret-*.json", firstRelease, plain[fleet.Secret]},
			{"n1/state/instances/*.copies.json", withPositions, plain[newest.Memory]},
			{"n1/state/instances/*.json", firstRelease, plain[converge.Memory]},
			{"n1/data/*/position.json", withPositions, plain[newest.PositionRecord]},
			{"n1/data/*/in-sync.json", withPositions, plain[insync.Record]},
			{"n1/data/*/nodes.conf", withBackups, openNodesConf},
			{"n1/data/*/sentinel.conf", firstRelease, openSentinelConf},
			{"n1/data/*/tls.pem", withBackups, openCertificate},
			{"n1/proxy/routes.json", withBackups, openSavedRoutes},
			// The agent writes these from the secret.
			{"n1/data/*/tls-trust.pem", withBackups, nil},
			{"n1/data/*/????????.[0-9]", withBackups, nil},
			{"n1/data/*/password", withBackups, nil},
			// TestNode opens these.
			{"n1/state/run/*.json", firstRelease, nil},
			{"n1/data/*/identity", firstRelease, nil},
			{"n1/data/*/redis.conf", firstRelease, nil},
			{"n1/data/*/dump.rdb", firstRelease, nil},
			{"n1/data/*/appendonlydir/*", firstRelease, nil},
		}, r.records("node"))
	})
}

func plain[T any](r release, name string, content []byte) { parse[T](r.t, name, content) }

func openNodesConf(r release, name string, content []byte) {
	if view, err := nodesconf.ParseFile(string(content)); err != nil || len(view.Nodes) != 6 || view.Myself == "" {
		r.t.Errorf("%s is read as %+v, %v", name, view, err)
	}
}

func openSentinelConf(r release, name string, content []byte) {
	s, err := redisconf.ReadSentinelState(errtest.Value(redisconf.Parse(content)))
	if err != nil || len(s.Masters) != 1 || len(s.Masters[0].KnownReplicas) != 2 || len(s.Masters[0].KnownSentinels) != 2 {
		r.t.Errorf("%s is read as %+v, %v", name, s, err)
	}
}

func openCertificate(r release, name string, content []byte) {
	if _, err := tls.X509KeyPair(content, content); err != nil {
		r.t.Errorf("%s: %v", name, err)
	}
}

func openSavedRoutes(r release, name string, content []byte) {
	var saved struct{ Routes map[string]json.RawMessage }
	if err := json.Unmarshal(content, &saved); err != nil || len(saved.Routes) < 2 {
		r.t.Fatalf("%s has %d routes: %v", name, len(saved.Routes), err)
	}
	for _, route := range saved.Routes {
		r.checkRoute(parse[fleet.Route](r.t, name, route))
	}
}

// TestNode opens a node after a power failure as its agent does, from the goal on disk to each server's keys.
func TestNode(t *testing.T) {
	eachRelease(t, firstRelease, func(t *testing.T, r release) {
		dir := filepath.Join(r.archive("node").extract(t), "n1")
		store := errtest.Value(state.OpenExisting(filepath.Join(dir, "state")))
		goal, found, err := store.Goal()
		if !found || len(goal.Instances) < 3 {
			t.Fatalf("the goal is read as %+v, %v", goal, err)
		}
		r.checkGoal(goal)
		control := decode[fleet.Control](r, "control", r.records("consul")["redfleet/shop/control"])
		if verdict, why := state.CheckGoal("n1", errtest.Value(store.Node()), control, goal); verdict != state.Take {
			t.Errorf("the goal is not accepted: %s", why)
		}
		units := process.New(store.RunDir(), logrus.New())
		defer units.Close()
		for _, instance := range goal.Instances {
			if unit, err := units.Status(t.Context(), instance.ID); unit.State != fleet.UnitFailed || unit.Invocation == "" {
				t.Errorf("the process of %s is read as %+v, %v", instance.ID, unit, err)
			}
			r.checkSecret(r.key, errtest.Value(store.Passwords(r.key, instance)).Secret)
			if instance.Kind == fleet.KindRedis {
				r.checkServer(store, filepath.Join(dir, "data"), instance)
			}
		}
	})
}

func (r release) checkServer(store *state.Store, dataDir string, g fleet.InstanceGoal) {
	t, dir := r.t, apply.Dir(dataDir, g.ID)
	var memory converge.Memory
	if found, err := store.Instance(g.ID, &memory); !found || !memory.Started {
		t.Errorf("the state of %s is read as %+v, %v", g.ID, memory, err)
	}
	if id, err := apply.Identity(dataDir, g.ID); id != g.GroupID {
		t.Errorf("the identity of %s is %q, want %q: %v", g.ID, id, g.GroupID, err)
	}
	disk, err := (&observe.Observer{DataDir: dataDir, Store: store}).Disk(g, memory)
	if err != nil || !disk.Dataset.Present || disk.NoRole && g.Cluster == nil {
		t.Errorf("the files of %s are read as %+v, %v", g.ID, disk, err)
	}
	local := positions.Load(dataDir, store, &g, memory)
	r.checkPosition(g.ID, local.AtRest(converge.Instance{Memory: memory, Disk: disk}))
	if g.Cluster == nil {
		checkKeys(t, load(t, dir, "appendonly yes"), "saved", "logged", "late")
	}
}

// checkPosition checks that a copy is placed in the replication history that its agent last reported.
func (r release) checkPosition(id fleet.InstanceID, got newest.Answer) {
	if !got.Data || !got.Counts || got.Unrecorded == r.since(withPositions) {
		r.t.Errorf("the copy of %s is read as %+v", id, got)
	}
	if !r.since(withPositions) {
		return
	}
	const key = "redfleet/shop/report/n1"
	report := decode[fleet.Report](r, key, r.records("consul")[key])
	replID := report.Instance(id).Redis.ReplID
	name := "n1/data/" + string(id) + "/position.json"
	record := parse[newest.PositionRecord](r.t, name, r.archive("node")[name].content)
	if got.ReplID != replID || got.Written == 0 || got.Written != record.Last().Written {
		r.t.Errorf("the position of %s is %+v, but its record has %+v and its report %s", id, got.Position, record.Last(), replID)
	}
}
