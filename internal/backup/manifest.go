package backup

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Manifest describes a backup. It is written last: without it there is none.
type Manifest struct {
	ID    string `json:"id"`
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// GroupID tells the group from an earlier or later one of its name.
	GroupID string `json:"group_id,omitempty"`
	// Spec is the group's, without anything of a password.
	Spec fleet.GroupSpec `json:"spec"`
	// At is the moment that it holds, by the clock of who took it.
	At     time.Time `json:"at"`
	Shards []Shard   `json:"shards"`
}

// Position is a place in the replication stream of a shard.
type Position struct {
	// Slots are all of them for a group that is no cluster.
	Slots  fleet.Slots `json:"slots"`
	ReplID string      `json:"repl_id"`
	Offset int64       `json:"offset"`
}

// Shard is what a backup has of one master.
type Shard struct {
	// Position is the master's at the backup's moment.
	Position
	// Source is the replica that wrote the snapshot, with its engine. RDB is the version of the snapshot's format, as
	// rdb.Aux has it.
	Source  fleet.Addr `json:"source"`
	Engine  string     `json:"engine"`
	Version string     `json:"version"`
	RDB     int        `json:"rdb"`
	// Keys are those of all databases at the backup's moment. Of them Expiring have an expiry, and Fading have fields with
	// one; a key can be both. So a restore finds Keys-Expiring keys without an expiry, of which up to Fading may be gone.
	Keys     int64 `json:"keys"`
	Expiring int64 `json:"expiring"`
	Fading   int64 `json:"fading"`
	// Base is the snapshot. It stands at BaseOffset, with database DB selected, and Tail is the stream from there on.
	Base       []Piece `json:"base"`
	BaseOffset int64   `json:"base_offset"`
	DB         int     `json:"db"`
	Tail       []Piece `json:"tail"`
}

// Piece is one age file with zstd in it. Size and SHA256 are of that file, Plain is the size of what it holds.
type Piece struct {
	Name   string `json:"name,omitempty"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256,omitempty"`
	Plain  int64  `json:"plain"`
}

// Proof is the outcome of a restore that was made to see whether a backup is good. One that could not be made, for
// want of an engine or of the store, is no proof of anything.
type Proof struct {
	Backup string    `json:"backup"`
	At     time.Time `json:"at"`
	OK     bool      `json:"ok"`
	// Problem says why not.
	Problem string `json:"problem,omitempty"`
	// Keys were found by this engine.
	Keys    int64  `json:"keys"`
	Engine  string `json:"engine,omitempty"`
	Version string `json:"version,omitempty"`
}

func (m *Manifest) pieces() (all []Piece) {
	for _, s := range m.Shards {
		all = slices.Concat(all, s.Base, s.Tail)
	}
	return all
}

// Size is what the backup takes in the store, and what it is when it is unpacked.
func (m *Manifest) Size() (stored, plain int64) {
	for _, p := range m.pieces() {
		stored, plain = stored+p.Size, plain+p.Plain
	}
	return stored, plain
}

// Keys are those of all shards.
func (m *Manifest) Keys() (n int64) {
	for _, s := range m.Shards {
		n += s.Keys
	}
	return n
}

// point is where the log goes on from it.
func (m *Manifest) point() point {
	p := point{Second: m.At.Unix()}
	for _, s := range m.Shards {
		p.Shards = append(p.Shards, s.Position)
	}
	return p
}

// stamp is a second in a name.
const stamp = "20060102T150405Z"

// newID says when the backup was begun.
func newID(now time.Time) string {
	return now.UTC().Format(stamp) + "-" + strings.ToLower(rand.Text()[:4])
}

func begun(id string) (time.Time, bool) {
	text, _, _ := strings.Cut(id, "-")
	t, err := time.Parse(stamp, text)
	return t, err == nil
}

// public is a spec for a manifest, which is not sealed. What a module is given can be anything.
func public(g fleet.GroupSpec) fleet.GroupSpec {
	g.Password, g.Config = fleet.PasswordSpec{}, maps.Clone(g.Config)
	maps.DeleteFunc(g.Config, func(name string, _ []string) bool {
		name = strings.ToLower(name)
		return name == "user" || name == "loadmodule" || strings.Contains(name, "pass") || strings.Contains(name, "auth") || strings.Contains(name, "secret")
	})
	return g
}
