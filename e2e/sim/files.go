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
func (c *checker) checkFilesAtLabel(p *process, l effect.Label, at effect.Point) {
	name, _, _ := strings.Cut(p.name, "/")
	i := slices.IndexFunc(c.w.nodes, func(n *node) bool { return n.name == name })
	if i < 0 || c.w.nodes[i].host != p.host {
		return
	}
	n := c.w.nodes[i]
	switch {
	case l == apply.LabelSentinel:
		c.sentinelConf(n, at)
	case l == agent.LabelGoal && at == effect.After:
		c.checkEpoch(n)
	case l == labelStore && at == effect.After:
		c.w.synchronous.readRecord(n)
	case l == labelRole && at == effect.After: // a server's own disk must be complete before its master fills any gap
		c.w.synchronous.checkDisks()
	case l == agent.LabelSecret && at == effect.After:
		c.keepsSecret(n)
	}
}

// sentinelConf checks that Sentinel's state survives a render (sentinel-state-kept).
func (c *checker) sentinelConf(n *node, at effect.Point) {
	paths, _ := filepath.Glob(filepath.Join(n.dataDir(), "sentinel-*", "sentinel.conf"))
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, path := range paths {
		now, err := readSentinel(path)
		if err != nil {
			continue
		}
		if before, known := c.sentinels[path]; known && at == effect.After {
			c.compare(path, before, now)
		}
		c.sentinels[path] = now
	}
	if at == effect.After {
		clear(c.sentinels)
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

func (c *checker) compare(path string, before, now redisconf.SentinelState) {
	path = strings.TrimPrefix(path, c.w.dir)
	if before.MyID != "" && before.MyID != now.MyID {
		c.w.fail("sentinel-state-kept", "%s: myid was changed", path)
	}
	if now.CurrentEpoch < before.CurrentEpoch {
		c.w.fail("sentinel-state-kept", "%s: current-epoch went from %d to %d", path, before.CurrentEpoch, now.CurrentEpoch)
	}
	for _, m := range before.Masters {
		i := slices.IndexFunc(now.Masters, func(x redisconf.MonitoredMaster) bool { return x.Name == m.Name })
		if i < 0 || now.Masters[i].ConfigEpoch < m.ConfigEpoch || now.Masters[i].Addr != m.Addr {
			c.w.fail("sentinel-state-kept", "%s: its entry for master %s was changed", path, m.Name)
		}
	}
}

// checkEpoch checks that a node's epoch never decreases and that each epoch identifies one goal.
func (c *checker) checkEpoch(n *node) {
	store, err := state.OpenExisting(n.stateDir())
	if err != nil {
		return
	}
	g, found, err := store.Goal()
	if err != nil || !found {
		return
	}
	b, _ := json.Marshal(g)
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.Epoch < c.epochs[n.name] {
		c.w.fail("resumable", "%s follows goal %d after goal %d", n.name, g.Epoch, c.epochs[n.name])
	}
	c.epochs[n.name], c.assigned[n.name] = g.Epoch, map[fleet.InstanceID]fleet.InstanceState{}
	c.confirming[n.name] = false
	for _, i := range g.Instances {
		polls := i.Seed != nil && i.Seed.Await != ""
		c.confirming[n.name] = c.confirming[n.name] || i.Group == "main" && polls
		c.assigned[n.name][i.ID] = i.Assigned
		c.acted.named(i.Group)
		// A goal that starts nothing yet does not count as a decision.
		if !polls && c.acted.follows(i.Group, n.name, i.GroupID) {
			c.w.fail("one-election", "nodes follow two decisions about group %s", i.Group)
		}
	}
	key := goalKey(n.name, g)
	if before, known := c.goals[key]; known && before != string(b) && !c.unknowable[key] {
		c.w.fail("resumable", "epoch %d of %s stands for two goals", g.Epoch, n.name)
	}
	c.goals[key] = string(b)
}

func goalKey(node string, g fleet.Goal) string {
	return node + " " + g.FleetID + " " + jsonNumber(g.Epoch)
}

func jsonNumber(n uint64) string { b, _ := json.Marshal(n); return string(b) }
