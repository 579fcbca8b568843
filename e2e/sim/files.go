package sim

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// checkFilesAtLabel inspects a node's files around the effects that write them.
func (j *checker) checkFilesAtLabel(p *process, l effect.Label, at effect.Point) {
	name, _, _ := strings.Cut(p.name, "/")
	i := slices.IndexFunc(j.w.nodes, func(n *node) bool { return n.name == name })
	if i < 0 || j.w.nodes[i].host != p.host {
		return
	}
	n := j.w.nodes[i]
	switch {
	case l == apply.LabelSentinel:
		j.sentinelConf(n, at)
	case l == agent.LabelGoal && at == effect.After:
		j.checkEpoch(n)
	case l == agent.LabelSecret && at == effect.After:
		j.keepsSecret(n)
	}
}

// sentinelConf checks that Sentinel's state survives a render (sentinel-state-kept).
func (j *checker) sentinelConf(n *node, at effect.Point) {
	paths, _ := filepath.Glob(filepath.Join(n.dataDir(), "sentinel-*", "sentinel.conf"))
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, path := range paths {
		now, err := readSentinel(path)
		if err != nil {
			continue
		}
		if before, known := j.sentinels[path]; known && at == effect.After {
			j.compare(path, before, now)
		}
		j.sentinels[path] = now
	}
	if at == effect.After {
		clear(j.sentinels)
	}
}

func readSentinel(path string) (redisconf.SentinelState, error) {
	b, err := safefile.Read(path)
	if err != nil {
		return redisconf.SentinelState{}, err
	}
	f, err := redisconf.Parse(b)
	if err != nil {
		return redisconf.SentinelState{}, err
	}
	return redisconf.ReadSentinelState(f)
}

func (j *checker) compare(path string, before, now redisconf.SentinelState) {
	path = strings.TrimPrefix(path, j.w.dir)
	if before.MyID != "" && before.MyID != now.MyID {
		j.w.fail("sentinel-state-kept", "%s: myid was changed", path)
	}
	if now.CurrentEpoch < before.CurrentEpoch {
		j.w.fail("sentinel-state-kept", "%s: current-epoch went from %d to %d", path, before.CurrentEpoch, now.CurrentEpoch)
	}
	for _, m := range before.Masters {
		i := slices.IndexFunc(now.Masters, func(x redisconf.MonitoredMaster) bool { return x.Name == m.Name })
		if i < 0 || now.Masters[i].ConfigEpoch < m.ConfigEpoch || now.Masters[i].Addr != m.Addr {
			j.w.fail("sentinel-state-kept", "%s: what it says of master %s was changed", path, m.Name)
		}
	}
}

// checkEpoch checks that a node's epoch never decreases and that each epoch identifies one goal.
func (j *checker) checkEpoch(n *node) {
	store, err := state.OpenExisting(n.stateDir())
	if err != nil {
		return
	}
	g, found, err := store.Goal()
	if err != nil || !found {
		return
	}
	b, _ := json.Marshal(g)
	j.mu.Lock()
	defer j.mu.Unlock()
	if g.Epoch < j.epochs[n.name] {
		j.w.fail("resumable", "%s follows goal %d after goal %d", n.name, g.Epoch, j.epochs[n.name])
	}
	j.epochs[n.name], j.assigned[n.name] = g.Epoch, map[fleet.InstanceID]fleet.InstanceState{}
	j.confirming[n.name] = false
	for _, i := range g.Instances {
		looks := i.Seed != nil && i.Seed.Await != ""
		j.confirming[n.name] = j.confirming[n.name] || i.Group == "main" && looks
		j.assigned[n.name][i.ID] = i.Assigned
		j.acted.named(i.Group)
		// A goal that starts nothing yet does not count as a decision.
		if !looks && j.acted.follows(i.Group, n.name, i.GroupID) {
			j.w.fail("one-election", "nodes follow two decisions about group %s", i.Group)
		}
	}
	key := goalKey(n.name, g)
	if before, known := j.goals[key]; known && before != string(b) && !j.unknowable[key] {
		j.w.fail("resumable", "epoch %d of %s stands for two goals", g.Epoch, n.name)
	}
	j.goals[key] = string(b)
}

func goalKey(node string, g fleet.Goal) string {
	return node + " " + g.FleetID + " " + jsonNumber(g.Epoch)
}

func jsonNumber(n uint64) string { b, _ := json.Marshal(n); return string(b) }
