// Package insync makes the decisions for a group with synchronous durability: which replicas must have a write before the
// proxy releases its reply, and which server takes over from a failed master. It performs no I/O.
//
// Consul has one [Record] for the group. Each agent stores the newest version next to its server's data, and publishes it
// in a [Note] on that server. The master's note also has the [Barrier], which proxies read with each confirmation.
// [State.Next] is the only rule that changes any of them.
//
// docs/internals/synchronous.md explains the protocol, and e2e/sim/insync checks it.
package insync

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// Record names a group's master and its in-sync set. It changes only by compare-and-swap.
type Record struct {
	Format int `json:"format"`
	// GroupID and Generation are those of the goal. A record with other values counts as missing.
	GroupID    string `json:"group_id"`
	Generation int    `json:"generation"`
	// Version is 0 until the record is created. Term is the version in which Master took over. It is unrelated to the
	// [newest.Term] of a Copy, which numbers replication IDs.
	Version uint64 `json:"version"`
	Term    uint64 `json:"term"`
	// Master is a node, and MasterRunID the only process on it that may be master in this term.
	Master      string `json:"master"`
	MasterRunID string `json:"master_run_id"`
	// Set has the nodes whose disks have every confirmed write, each with the run ID of the process that is known to have
	// them in memory. A member that has restarted since may have lost its disk.
	Set map[string]string `json:"set"`
}

// Initial returns the record of a group that has none yet.
func Initial(g *fleet.InstanceGoal) Record {
	return Record{Format: fleet.Format, GroupID: g.GroupID, Generation: g.Synchronous}
}

// Related reports whether both are versions of the same record.
func (r Record) Related(other Record) bool {
	return r.GroupID == other.GroupID && r.Generation == other.Generation
}

// Equal reports whether both are the same version. After a restore of Consul, the number alone does not show that.
func (r Record) Equal(other Record) bool {
	return r.Related(other) && r.Version == other.Version && r.Term == other.Term && r.MasterRunID == other.MasterRunID &&
		maps.Equal(r.Set, other.Set)
}

// Members returns the sorted nodes of the in-sync set.
func (r Record) Members() []string { return slices.Sorted(maps.Keys(r.Set)) }

func (r Record) has(node string) bool {
	_, found := r.Set[node]
	return found || r.Version == 0 // until the first version, nothing has been confirmed
}

// Note is what an agent tells the other agents and the proxies. It is stored on the agent's own server, as the name of a
// disabled ACL user. There it outlives the agent and FLUSHALL, and is read together with the server's state.
type Note struct {
	// RunID is the process that the note describes. CONFIG REWRITE can pass a note on to the next one.
	RunID  string `json:"run_id"`
	Engine Engine `json:"engine,omitzero"`
	// Record is on the node's disk, and the server follows no other master than the one that it names.
	Record Record `json:"record"`
	// Suspects is a vote to replace that master.
	Suspects bool `json:"suspects,omitempty"`
	// LastResort is set while the group waits because its copies are outdated, and this is the one to continue from.
	LastResort bool `json:"last_resort,omitempty"`
	Local
	// Barrier is set from when the server leads until it has synced with a successor.
	Barrier *Barrier `json:"barrier,omitempty"`
}

// Local is what only a server's own agent can observe.
type Local struct {
	// Leaving is set if the group should do without the server, because it is about to stop or cannot save snapshots.
	Leaving bool `json:"leaving,omitempty"`
	// Skipped is set if the server could not run a write from its master.
	Skipped bool `json:"skipped,omitempty"`
	// SafeRewrite equals Server.Rewrite if that rewrite replaces a complete AOF, unlike the one after a full sync.
	SafeRewrite int64 `json:"safe_rewrite,omitempty"`
	// Copy is set while the server has no link to a master.
	Copy *Copy `json:"copy,omitempty"`
	// Age is stored with the record.
	Age Age `json:"age,omitempty"`
}

// Copy is the position of a server's data. Data is set if it has keys.
type Copy struct {
	newest.Position
	Data bool `json:"data,omitempty"`
	// Forgot is set if the agent has seen the data at a later position, or has lost its own state.
	Forgot bool `json:"forgot,omitempty"`
}

// Engine orders engines by their RDB format, and then by their major and minor version.
type Engine [3]int

// EngineOf returns the rank of an engine such as "redis", "7.4.7".
func EngineOf(name, version string) Engine {
	series := fleet.SeriesNumber(version) // an unknown version ranks by its format
	return Engine{fleet.DataFormat(name, version), series / 100, series % 100}
}

const notePrefix = "redfleet-in-sync:"

// IsNote reports whether an ACL user is a Note.
func IsNote(user string) bool { return strings.HasPrefix(user, notePrefix) }

// User returns the note as a user name. The engine writes names to redis.conf without quoting them.
func (n Note) User() string {
	text, _ := json.Marshal(n) // cannot fail
	return notePrefix + base64.RawURLEncoding.EncodeToString(text)
}

// FindNote returns the note among a server's ACL users, or the zero value.
func FindNote(users []string) (n Note) {
	i := slices.IndexFunc(users, IsNote)
	if i < 0 {
		return n
	}
	text, err := base64.RawURLEncoding.DecodeString(users[i][len(notePrefix):])
	if err != nil || json.Unmarshal(text, &n) != nil {
		return Note{}
	}
	return n
}

// NoteCache is FindNote for repeated reads of one server, whose note rarely changes. The zero value is ready to use, and is
// safe for concurrent use. Callers must not modify the maps of a note.
type NoteCache struct{ last atomic.Pointer[cachedNote] }

type cachedNote struct {
	users []string
	note  Note
}

// Find is like FindNote. It keeps users.
func (c *NoteCache) Find(users []string) Note {
	last := c.last.Load()
	if last == nil || !slices.Equal(last.users, users) {
		last = &cachedNote{users, FindNote(users)}
		c.last.Store(last)
	}
	return last.note
}

// Barrier lists the replicas that must acknowledge a write. It always includes those of the in-sync set.
type Barrier struct {
	// Term and Version are those of the record from which it was made.
	Term     uint64                `json:"term"`
	Version  uint64                `json:"version"`
	Replicas map[string]fleet.Addr `json:"replicas"`
	// ReplID and FullSyncs are the master's values when all Replicas were last seen with a complete AOF. A replica
	// acknowledges writes right after a full sync, before they are safe on its disk, so any full sync suspends the barrier.
	ReplID    string `json:"replid"`
	FullSyncs int64  `json:"full_syncs"`
}

// appliesTo reports whether the barrier may be used on the server.
func (b *Barrier) appliesTo(s Server) bool {
	return b != nil && s.Master && b.ReplID == s.ReplID && b.FullSyncs == s.FullSyncs && len(b.Replicas) > 0
}

// Confirmed returns the offset up to which every member of the in-sync set has a master's writes on disk. It reports false
// if the server cannot confirm anything now.
func Confirmed(master Server) (offset int64, ok bool) {
	if !master.Note.Barrier.appliesTo(master) {
		return 0, false
	}
	offset = math.MaxInt64
	for _, addr := range master.Note.Barrier.Replicas {
		acknowledged, online := master.Acknowledged[addr]
		if !online {
			return 0, false
		}
		offset = min(offset, acknowledged)
	}
	return offset, true
}
