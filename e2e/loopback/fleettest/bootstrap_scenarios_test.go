//go:build integration || long

package fleettest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// scenario is a bootstrap scenario that triggers certain effects.
type scenario struct {
	name string
	// labels are the effects to interrupt.
	labels []effect.Label
	// coordinators is the number to run. With two, the killed one is not restarted.
	coordinators int
	// prepare sets up the state before bootstrap, and spec edits the spec.
	prepare func(t *testing.T, f *Fleet)
	spec    func(*fleet.Spec)
	// then triggers the effect once the group serves, and returns the restarts that it causes.
	then func(t *testing.T, f *Fleet) map[string]int
	// rebuild recovers the records after the killed daemon restarts, if then wiped Consul.
	rebuild func(t *testing.T, f *Fleet)
	// check makes the scenario's own final assertions.
	check func(t *testing.T, f *Fleet)
}

// scenarios returns all scenarios. The first covers every label that the others do not.
func scenarios(t *testing.T) []scenario {
	t.Helper()
	special := []scenario{
		existingData(t), lostState(), staleService(), crashedReplica(), manyEvents(), spareNode(), largePlan(), lostRecords(), lateOffers(),
	}
	var taken []effect.Label
	for _, s := range special {
		taken = append(taken, s.labels...)
	}
	fresh := scenario{name: "fresh", coordinators: 1}
	for _, l := range allLabels() {
		if !slices.Contains(taken, l) || slices.Contains(serverStartLabels(), l) {
			fresh.labels = append(fresh.labels, l)
		}
	}
	pair := scenario{name: "two coordinators", coordinators: 2, labels: []effect.Label{
		coordinator.LabelLease, coordinator.LabelDecision, coordinator.LabelCommit, coordinator.LabelEvents,
	}}
	return append([]scenario{fresh, pair}, special...)
}

// allLabels returns the effects of bootstrap. Other tests cover those of membership changes
// (TestReplaceInterrupted), group removal (TestCorrectSpecInterrupted), a master's crash
// (TestEvidenceInterrupted), shutdown (the simulation) and demotion (TestDemotionInterrupted), and
// stranded replicas (TestStrandedInterrupted).
func allLabels() []effect.Label {
	others := slices.Concat(replaceLabels(), crashLabels(), strandedLabels(), replacedLabels(),
		[]effect.Label{apply.LabelRelease, apply.LabelSettings, agent.LabelHold, agent.LabelUnstall})
	return slices.DeleteFunc(append(agent.Labels(), coordinator.Labels()...), func(l effect.Label) bool { return slices.Contains(others, l) })
}

// serverStartLabels returns the effects around a server start, which are interrupted both with and without
// existing data.
func serverStartLabels() []effect.Label {
	return []effect.Label{apply.LabelRedis, apply.LabelRemember, apply.LabelStart}
}

// labelKeep is LabelKeep of the agent's internal package positions.
const labelKeep effect.Label = "agent: keep or release the files that a sync replaces"

const keptKey, keptValue = "kept", "from before redfleet"

// existingData returns a scenario in which one node already has a snapshot.
func existingData(t *testing.T) scenario {
	dump := snapshot(t)
	return scenario{
		name: "over data", coordinators: 1, labels: append(serverStartLabels(), apply.LabelPriority, apply.LabelBegin, apply.LabelAOF),
		prepare: func(t *testing.T, f *Fleet) {
			putDump(t, f, 2, dump)
		},
		check: checkData,
	}
}

// checkData checks that the node with data became master, and that every node has the data, has AOF
// enabled and can be promoted.
func checkData(t *testing.T, f *Fleet) {
	if a := f.WaitServing(servingTimeout); a.Master.Node != "n2" {
		t.Errorf("the master is %s, not n2, which had the data", a.Master.Node)
	}
	for i := 1; i <= bootstrapNodes; i++ {
		server := f.Redis(i)
		waittest.For(t, servingTimeout, fmt.Sprintf("n%d has the data, AOF and priority 100", i), func() bool {
			got, _, err := server.Get(t.Context(), keptKey)
			conf, errConf := server.ConfigGet(t.Context(), "appendonly", "replica-priority")
			return errors.Join(err, errConf) == nil && got == keptValue &&
				conf["appendonly"] == "yes" && conf["replica-priority"] == "100"
		})
	}
}

// putDump places an RDB file in the server directory of node n<i>.
func putDump(t *testing.T, f *Fleet, i int, dump []byte) {
	t.Helper()
	dir := instanceDir(f, i, fleet.KindRedis)
	errtest.Must(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "dump.rdb"), dump, 0o600)))
}

// snapshot returns an RDB file with one key.
func snapshot(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	port := redistest.FreePort(t, "127.0.0.1")
	conf := redistest.Write(t, dir, "redis.conf", fmt.Appendf(nil, "bind 127.0.0.1\nport %d\ndir %s\n", port, dir))
	p := redistest.Start(t, conf, fmt.Sprintf("127.0.0.1:%d", port), "")
	p.Do("SET", keptKey, keptValue)
	p.Do("SAVE")
	b, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
	errtest.Must(t, err)
	return b
}

// lostState returns a scenario in which an agent lost its state directory after reporting.
func lostState() scenario {
	return scenario{
		name: "lost state directory", coordinators: 1, labels: []effect.Label{publish.LabelTakeOver},
		prepare: func(t *testing.T, f *Fleet) {
			d := f.killableAgent(1, nil)
			waittest.For(t, servingTimeout, "the first run of n1 reports", func() bool {
				e, found, err := f.Client.Get(t.Context(), f.Keys.Report("n1"))
				return err == nil && found && e.Session != ""
			})
			d.kill()
			_ = d.daemon.Wait(t, 10*time.Second)
			errtest.Must(t, os.RemoveAll(f.AgentConfig(1).StateDir))
		},
	}
}

// staleService returns a scenario in which Consul has a stale service from an earlier agent run.
func staleService() scenario {
	return scenario{
		name: "left service", coordinators: 1, labels: []effect.Label{publish.LabelDeregister},
		prepare: func(t *testing.T, f *Fleet) {
			err := f.Client.Register(t.Context(), consul.Service{
				ID: "left", Name: "test-old", Addr: fleet.Addr{Host: f.Host(2), Port: 7000},
				Meta: map[string]string{"fleet": f.Name, "node": "n2"},
			})
			errtest.Must(t, err)
		},
		check: func(t *testing.T, f *Fleet) {
			waittest.For(t, servingTimeout, "the left service is gone", func() bool { // the report is written before the services
				known, err := f.Client.AgentServices(t.Context())
				return err == nil && known["left"].ID == ""
			})
		},
	}
}

// crashedReplica returns a scenario in which a replica crashes, causing an event.
func crashedReplica() scenario {
	return scenario{
		name: "crashed replica", coordinators: 1, labels: []effect.Label{publish.LabelEvents, apply.LabelHold, labelKeep},
		then: func(t *testing.T, f *Fleet) map[string]int {
			other := f.master(t)%bootstrapNodes + 1
			kill(t, f, other, fleet.KindRedis)
			return map[string]int{fmt.Sprintf("n%d/%s", other, redisID): 1}
		},
	}
}

// manyEvents returns a scenario with enough events to be pruned.
func manyEvents() scenario {
	const before, kept = 360, 300
	return scenario{
		name: "long history", coordinators: 1, labels: []effect.Label{coordinator.LabelPrune},
		prepare: func(t *testing.T, f *Fleet) {
			for ops := range slices.Chunk(eventOps(t, f, before), 60) {
				if _, err := f.Client.Txn(t.Context(), ops...); err != nil {
					t.Fatal(err)
				}
			}
		},
		check: func(t *testing.T, f *Fleet) {
			waittest.For(t, servingTimeout, fmt.Sprintf("the history has %d events at most", kept), func() bool {
				keys, err := f.Client.Keys(t.Context(), f.Keys.Events())
				return err == nil && len(keys) <= kept
			})
		},
	}
}

func eventOps(t *testing.T, f *Fleet, n int) []consul.Op {
	t.Helper()
	value, err := records.Encode(fleet.Event{At: time.Now(), Who: "c9", Group: "main", What: "long ago"})
	errtest.Must(t, err)
	var ops []consul.Op
	for range n {
		ops = append(ops, consul.Create(f.Keys.Event(ulid.Make().String()), value))
	}
	return ops
}

// spareNode returns a scenario with a node that is in no group.
func spareNode() scenario {
	return scenario{
		name: "spare node", coordinators: 1, labels: []effect.Label{coordinator.LabelKeys},
		prepare: func(t *testing.T, f *Fleet) { reportNodes(t, f, []string{"spare"}) },
		check: func(t *testing.T, f *Fleet) {
			waittest.For(t, servingTimeout, "the spare node has a key to watch", func() bool {
				e, found, err := f.Client.Get(t.Context(), f.Keys.Goal("spare"))
				return err == nil && found && len(e.Value) == 0
			})
		},
	}
}

// lostRecords returns a scenario in which Consul loses all records and an agent is killed while
// offering its state.
func lostRecords() scenario {
	return scenario{
		name: "lost records", coordinators: 1, labels: []effect.Label{publish.LabelRecovery},
		then: loseRecords, rebuild: rebuild, check: goneAgain,
	}
}

// lateOffers returns a scenario in which offers arrive after the records are back. There are several,
// in case the reply to one removal is lost.
func lateOffers() scenario {
	return scenario{
		name: "late offers", coordinators: 1, labels: []effect.Label{coordinator.LabelOffered},
		then: func(t *testing.T, f *Fleet) map[string]int {
			for i := range 5 {
				put(t, f, f.Keys.Recovery(fmt.Sprintf("late%d", i)), "{}")
				// Offers are not watched. They are read with other records, or within 10 minutes.
				put(t, f, f.Keys.Event(fmt.Sprintf("late%d", i)), "{}")
				time.Sleep(400 * time.Millisecond) // two coordinator poll intervals
			}
			return nil
		},
		check: goneAgain,
	}
}

// loseRecords removes every key of the fleet.
func loseRecords(t *testing.T, f *Fleet) map[string]int {
	settled(t, f)
	keys, err := f.Client.Keys(t.Context(), f.Keys.Prefix())
	errtest.Must(t, err)
	deleteKeys(t, f, keys...)
	return nil
}

// rebuild runs the equivalent of `redfleet recover`.
func rebuild(t *testing.T, f *Fleet) {
	o := recoverer(f, nil)
	errtest.Must(t, recovery.Write(t.Context(), o, offered(t, f, o)))
}

// largePlan returns a scenario with more goals than fit in one transaction. The second group's nodes
// only report, and the first group must still come up.
func largePlan() scenario {
	var names []string
	for i := range 65 {
		names = append(names, fmt.Sprintf("far%02d", i))
	}
	return scenario{
		name: "large plan", coordinators: 1, labels: []effect.Label{coordinator.LabelGoals},
		prepare: func(t *testing.T, f *Fleet) { reportNodes(t, f, names) },
		spec: func(s *fleet.Spec) {
			s.Groups = append(s.Groups, fleet.GroupSpec{Name: "wide", Topology: fleet.Replication, Nodes: names})
		},
		check: func(t *testing.T, f *Fleet) { checkGoals(t, f, names) },
	}
}

// checkGoals checks that each node has a committed goal from the same decision.
func checkGoals(t *testing.T, f *Fleet, names []string) {
	state := f.state(t)
	var bad []string
	for _, n := range names {
		g, ok := state.Goals[n]
		if !ok || len(g.Instances) != 1 || g.Epoch > state.Control.Committed || g.Instances[0].GroupID != state.Groups["wide"].ID {
			bad = append(bad, n)
		}
	}
	if len(bad) > 0 {
		t.Errorf("no committed goal of the group's one decision: %s", strings.Join(bad, " "))
	}
}

// reportNodes writes the first report of nodes that have no agent here.
func reportNodes(t *testing.T, f *Fleet, names []string) {
	t.Helper()
	session, err := f.Client.CreateSession(t.Context(), "nodes that only report", time.Minute, 0)
	errtest.Must(t, err)
	var ops []consul.Op
	for i, n := range names {
		b, err := records.Encode(fleet.Report{
			Format: fleet.Format, Node: n, Agent: n, Boot: n, Address: fmt.Sprintf("192.0.2.%d", i+1), At: time.Now(),
			Engines: []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "7.0.15"}},
		})
		errtest.Must(t, err)
		ops = append(ops, consul.Lock(f.Keys.Report(n), b, session))
	}
	if _, err := f.Client.Txn(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
}
