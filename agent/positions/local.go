// Package positions records the position of each local copy, and exchanges it with the group's other agents, so that
// package newest can decide which copy may lead. It needs no Consul.
//
// An agent leaves its answer as a note on every sentinel of the group or, in a cluster, on every server of the shard. See
// ExchangeNotes in package redis.
package positions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// recordFile holds the newest.PositionRecord in an instance's directory.
const recordFile = "position.json"

// UnknownBoot is the boot ID in the state of an instance whose files may be a snapshot, until its server has run again.
const UnknownBoot = "unknown"

// Applies reports whether an instance's group has copies to choose between.
func Applies(g *fleet.InstanceGoal, in converge.Instance) bool {
	failsOver := len(g.Servers) > 1 && (g.Monitor != nil || g.Cluster != nil)
	ownDirectory := in.Identity == "" || in.Identity == g.GroupID
	return failsOver && g.Assigned == fleet.Running && !in.Detached() && ownDirectory
}

// Local is what a node has stored about one group.
type Local struct {
	goal   *fleet.InstanceGoal
	node   string
	dir    string
	record newest.PositionRecord
	memory newest.Memory
}

// Load reads an instance's record and its agent's memory. A file that is unreadable, or belongs to another group, shard or
// site epoch, counts as missing.
func Load(dataDir string, store *state.Store, g *fleet.InstanceGoal, m converge.Memory) Local {
	return new(loader).load(dataDir, store, g, m)
}

// loader reads the files each time, but decodes them only if they have changed.
type loader struct {
	record decoded[newest.PositionRecord]
	memory decoded[newest.Memory]
}

// decoded is a JSON text with its value, which is zero if the text is invalid.
type decoded[T any] struct {
	text  []byte
	value T
}

// of returns the value of text. Its slices and maps are shared with later results.
func (d *decoded[T]) of(text []byte) T {
	if !bytes.Equal(text, d.text) {
		if *d = (decoded[T]{text: text}); json.Unmarshal(text, &d.value) != nil {
			*d = decoded[T]{text: text}
		}
	}
	return d.value
}

func (c *loader) load(dataDir string, store *state.Store, g *fleet.InstanceGoal, m converge.Memory) Local {
	shard := 0
	if g.Cluster != nil {
		_, own := g.Cluster.Own()
		shard = own.Number
	}
	key := fmt.Sprintf("%s/%d/%d", g.GroupID, shard, m.Site.Epoch)
	l := Local{goal: g, node: fleet.NodeAt(slices.Concat(g.Servers, g.Sentinels), g.Addr), dir: apply.Dir(dataDir, g.ID)}
	record, _ := safefile.Read(filepath.Join(l.dir, recordFile))
	if l.record = c.record.of(record); l.record.Key != key {
		l.record = newest.PositionRecord{Key: key}
	}
	var memory json.RawMessage
	_ = store.Copies(g.ID, &memory)
	if l.memory = c.memory.of(memory); l.memory.Key != key {
		l.memory = newest.Memory{Key: key}
	}
	l.record.History, l.record.Samples = slices.Clone(l.record.History), slices.Clone(l.record.Samples)
	l.memory.Seen = maps.Clone(l.memory.Seen)
	return l
}

// AtRest returns the node's answer for a server whose position comes from its files.
func (l *Local) AtRest(in converge.Instance) newest.Answer {
	master := !in.Disk.NoRole && in.Disk.Follows == fleet.Addr{}
	if l.goal.Cluster != nil {
		master = in.Memory.Seat.Slots != "" && in.Memory.Seat.Follows == ""
	}
	if in.Memory.Boot == UnknownBoot {
		in.Boot = UnknownBoot
	}
	files := in.Disk.Files
	// A synchronous group always starts from its AOFs, which have every confirmed write.
	files.SavedLast = l.goal.Synchronous == 0 && (files.SavedLast || in.Memory.Final.SavedIn(files))
	a := newest.AtRest(l.record, l.memory, newest.Stopped{
		Node: l.node, Files: files, Master: master, Boot: in.Boot, Under: in.Memory.StoppedUnder, ReplID: in.Memory.ReplID,
		Sentinels: len(l.goal.Sentinels), EverySecond: l.goal.Synchronous > 0,
	})
	a.Position = l.asBeforeStart(a.Position)
	a.Blank = converge.ExpectsFiles(l.goal) && !a.Data && len(l.record.History) == 0
	a.Skipped = !a.Master && in.Memory.Skips.Lacking
	return a
}

// Describe converts the result of inspecting a data directory. aof is set if the server would load the AOF.
func Describe(files rdb.Files, aof bool) newest.Files {
	data := files.Dataset()
	f := newest.Files{Data: data.Present, ReplID: files.Aux.ReplID, Offset: files.Aux.Offset}
	f.Modified, f.Saved = max(0, data.Newest.Unix()), max(0, files.Aux.Created.Unix())
	if aof && files.Newest() == rdb.AOF {
		f.AOF, f.Logged, f.Appended = extentOf(files), max(0, files.AOFTime.Unix()), files.AppendedSinceSnapshot()
		f.Tail = newest.TailOf(files.LastWrites())
		f.SavedLast = files.SavedAfterAOF()
	}
	return f
}

func extentOf(files rdb.Files) newest.AOF {
	created, seq, size := files.AOFExtent()
	return newest.AOF{Created: max(0, created.Unix()), Seq: seq + 1, Size: size} // never zero, which means no AOF
}
