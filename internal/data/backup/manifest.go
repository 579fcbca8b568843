package backup

import (
	"crypto/rand"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Manifest describes a backup. It is written last, as the commit record.
type Manifest struct {
	ID    string `json:"id"`
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// FleetID distinguishes fleets with the same name and key. GroupID distinguishes groups that reused a name.
	FleetID string `json:"fleet_id,omitempty"`
	GroupID string `json:"group_id,omitempty"`
	// Spec is the group's spec without secrets.
	Spec fleet.GroupSpec `json:"spec"`
	// At is the recovery point, by the backup host's clock.
	At     time.Time `json:"at"`
	Shards []Shard   `json:"shards"`

	// signer is the public key that signed a stored manifest.
	signer string
}

// Position is a place in the replication stream of a shard.
type Position struct {
	// Slots covers all slots if the group is not a cluster. ReplID is the replication ID. Offset is the replication
	// offset.
	Slots  fleet.Slots `json:"slots"`
	ReplID string      `json:"repl_id"`
	Offset int64       `json:"offset"`
}

// Shard is the backup of one master's data.
type Shard struct {
	// Position is the master's at the recovery point.
	Position
	// Source, Engine and Version identify the server that wrote the snapshot. RDB is the RDB format version.
	Source  fleet.Addr `json:"source"`
	Engine  string     `json:"engine"`
	Version string     `json:"version"`
	RDB     int        `json:"rdb"`
	// Keys counts the keys of all databases at the recovery point. Expiring counts keys with a TTL. Fading counts keys
	// with expiring fields.
	//
	// A key can be both. A restore finds Keys-Expiring keys without a TTL, minus up to Fading.
	Keys     int64 `json:"keys"`
	Expiring int64 `json:"expiring"`
	Fading   int64 `json:"fading"`
	// Base lists the stored parts of the snapshot. BaseOffset and DB are its offset and selected database. Tail lists
	// the stored parts of the replication stream after the snapshot.
	Base       []Piece `json:"base"`
	BaseOffset int64   `json:"base_offset"`
	DB         int     `json:"db"`
	Tail       []Piece `json:"tail"`
}

// Piece is a zstd-compressed, age-encrypted file. Size and SHA256 describe the file; Plain is the
// original size.
type Piece struct {
	Name   string `json:"name,omitempty"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256,omitempty"`
	Plain  int64  `json:"plain"`
}

// Proof is the result of verifying a backup with a test restore. There is none if the test could
// not run because the engine or store was unavailable.
type Proof struct {
	Backup string    `json:"backup"`
	At     time.Time `json:"at"`
	OK     bool      `json:"ok"`
	// Problem is why it failed.
	Problem string `json:"problem,omitempty"`
	// Keys counts the restored keys. Engine and Version identify the engine that loaded them.
	Keys    int64  `json:"keys"`
	Engine  string `json:"engine,omitempty"`
	Version string `json:"version,omitempty"`
}

// CountMismatch begins the Problem of a backup that is intact, but has other key counts than its master had. Stored
// results contain this text.
const CountMismatch = "the key counts do not match the backup manifest"

// intact reports whether the verification found nothing wrong except key counts.
func (p Proof) intact() bool { return p.OK || isCountMismatch(p.Problem) }

func (m *Manifest) pieces() (all []Piece) {
	for _, s := range m.Shards {
		all = slices.Concat(all, s.Base, s.Tail)
	}
	return all
}

// Size returns the backup's stored and unpacked sizes.
func (m *Manifest) Size() (stored, plain int64) {
	for _, p := range m.pieces() {
		stored, plain = stored+p.Size, plain+p.Plain
	}
	return stored, plain
}

// Keys returns the key count of all shards.
func (m *Manifest) Keys() (n int64) {
	for _, s := range m.Shards {
		n += s.Keys
	}
	return n
}

// point returns the backup's position in the log.
func (m *Manifest) point() point {
	p := point{Second: m.At.Unix()}
	for _, s := range m.Shards {
		p.Shards = append(p.Shards, s.Position)
	}
	return p
}

// timeLayout is the time format in names.
const timeLayout = "20060102T150405Z"

// newID returns an ID that encodes the start time.
func newID(now time.Time) string {
	return now.UTC().Format(timeLayout) + "-" + strings.ToLower(rand.Text()[:4])
}

func startTimeOf(id string) (time.Time, bool) {
	text, _, _ := strings.Cut(id, "-")
	t, err := time.Parse(timeLayout, text)
	return t, err == nil
}

var secretWord = regexp.MustCompile(`(?i)pass|auth|secret`)

// withoutSecrets strips possible secrets for the unencrypted manifest. A module keeps its other arguments, on which the
// effect of its logged commands can depend.
func withoutSecrets(g fleet.GroupSpec) fleet.GroupSpec {
	g.Password, g.Config = fleet.PasswordSpec{}, maps.Clone(g.Config)
	maps.DeleteFunc(g.Config, func(name string, _ []string) bool {
		return strings.EqualFold(name, "user") || strings.EqualFold(name, fleet.LoadModule) || secretWord.MatchString(name)
	})
	g.Modules = slices.Clone(g.Modules)
	for i, entry := range g.Modules {
		g.Modules[i] = ListedModule(entry)
	}
	return g
}

// ListedModule returns an entry of a group's modules as a manifest lists it: without arguments if any may be secret.
func ListedModule(entry string) string {
	if name, args, _ := strings.Cut(strings.TrimSpace(entry), " "); secretWord.MatchString(args) {
		return name
	}
	return entry
}
