package report

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Leftovers returns reports for unassigned instance directories. An election must know of their
// data before any goal assigns them (promise data-wins).
func Leftovers(dataDir, host string, assigned map[fleet.InstanceID]bool) []fleet.InstanceReport {
	entries, err := os.ReadDir(dataDir)
	if err != nil {
		return nil
	}
	var out []fleet.InstanceReport
	for _, e := range entries {
		id := fleet.InstanceID(e.Name())
		kind, group, port, ok := id.Parts()
		if !e.IsDir() || !ok || assigned[id] {
			continue
		}
		r := fleet.InstanceReport{ID: id, Group: group, Kind: kind, State: fleet.Held,
			Addr: fleet.Addr{Host: host, Port: port}}
		r.GroupID, _ = apply.Identity(dataDir, id)
		if kind == fleet.KindSentinel {
			r.Sentinel = sentinelOnDisk(filepath.Join(dataDir, e.Name(), "sentinel.conf"), group)
		} else if data, err := rdb.Dataset(filepath.Join(dataDir, e.Name())); true {
			data.Present = data.Present || err != nil // unreadable files count as data
			r.Dataset, r.Former = &data, formerInstance(filepath.Join(dataDir, e.Name()))
		}
		out = append(out, r)
	}
	return out
}

// formerInstance reads the most recently archived nodes.conf in dir. It returns nil if there is
// none, or if a non-cluster group has used dir since.
func formerInstance(dir string) *fleet.FormerInstance {
	last := func(name string) (text []byte) {
		for n := 1; ; n++ {
			next, err := safefile.Read(filepath.Join(dir, fmt.Sprintf("%s.removed-%d", name, n)))
			if err != nil {
				return text
			}
			text = next
		}
	}
	text := last(nodesconf.File)
	if text == nil {
		return nil
	}
	v, err := nodesconf.ParseFile(string(text))
	if err != nil || !bytes.Contains(last("redis.conf"), []byte("\ncluster-enabled yes")) {
		return nil
	}
	self := v.Self()
	master, _ := v.Node(cmp.Or(self.Follows, self.ID))
	was := &fleet.FormerInstance{Replica: self.Replica, Slots: master.Slots, Moving: len(v.Open()) > 0}
	for _, n := range v.Nodes {
		if len(n.Slots) > 0 && n.ID != self.ID && !slices.Contains(was.Hosts, n.Addr.Host) {
			was.Hosts = append(was.Hosts, n.Addr.Host)
		}
	}
	return was
}

// sentinelOnDisk reads a stopped sentinel's state from its file. It returns nil on error.
func sentinelOnDisk(path, group string) *fleet.SentinelReport {
	b, err := safefile.Read(path)
	if err != nil {
		return nil
	}
	f, err := redisconf.Parse(b)
	if err != nil {
		return nil
	}
	st, err := redisconf.ReadSentinelState(f)
	if err != nil {
		return nil
	}
	r := &fleet.SentinelReport{MyID: st.MyID}
	for _, m := range st.Masters {
		r.Monitored = append(r.Monitored, m.Name)
		if m.Name == group || len(st.Masters) == 1 {
			r.Master, r.ConfigEpoch = m.Addr, m.ConfigEpoch
		}
	}
	return r
}
