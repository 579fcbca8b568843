package traffic

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Key is a key with its load.
type Key struct {
	// Name is cut after 200 bytes, and quoted with escapes unless it is printable text.
	Name string `json:"key"`
	DB   int    `json:"db"`
	// Commands estimates the commands that have it as their first key.
	Commands float64 `json:"commands_per_s"`
	// Shard is set in a cluster, unless the name is cut and what remains has no hash tag.
	Shard *int `json:"shard,omitempty"`
}

// Slot returns the key's slot. ok is false if too much of the name has been cut.
func (k Key) Slot() (slot int, ok bool) {
	name := k.Name
	if raw, err := strconv.Unquote(name); err == nil && cmp.Or(display(escape.KeyName(raw)), `""`) == name {
		name = raw
	}
	_, rest, _ := strings.Cut(name, "{")
	return fleet.SlotOf(name), len(name) <= maxText || strings.Index(rest, "}") > 0
}

type keyID struct {
	name string
	db   int
}

// hottest adds up the entries of each key, and returns the n hottest keys.
func hottest(keys []Key, n int) []Key {
	sums, all := map[keyID]float64{}, []Key{}
	for _, k := range keys {
		sums[keyID{cmp.Or(display(k.Name), `""`), k.DB}] += k.Commands
	}
	for id, sum := range sums {
		all = append(all, Key{Name: id.name, DB: id.db, Commands: sum})
	}
	slices.SortFunc(all, func(a, b Key) int {
		return cmp.Or(cmp.Compare(b.Commands, a.Commands), cmp.Compare(a.Name, b.Name), cmp.Compare(a.DB, b.DB))
	})
	return all[:min(n, len(all))]
}

// KeySampler estimates the commands per key. It halves its rate after every halveAfter picks, so its time and memory
// grow only with the logarithm of the number of commands. The zero value is ready for use.
type KeySampler struct {
	picks  int
	counts map[keyID]keyCount
}

type keyCount struct{ picks, commands int }

// A key with fewer than minPicks may have been picked by chance.
const halveAfter, minPicks = 2048, 3

// weight is the number of commands that the next pick represents.
func (s *KeySampler) weight() int { return 1 << (s.picks / halveAfter) }

// Pick reports whether to pass the next command to Count. The choice is random, because commands repeat in patterns.
func (s *KeySampler) Pick() bool { return rand.IntN(s.weight()) == 0 }

// Count records a picked command. key is nil if it has none.
func (s *KeySampler) Count(db int, key []byte) {
	if s.counts == nil {
		s.counts = map[keyID]keyCount{}
	}
	if key != nil {
		id := keyID{Shorten(key), db}
		s.counts[id] = keyCount{s.counts[id].picks + 1, s.counts[id].commands + s.weight()}
	}
	s.picks++
}

// Hottest returns the n hottest keys of a sample that took the given seconds.
func (s *KeySampler) Hottest(n int, seconds float64) []Key {
	var keys []Key
	for id, c := range s.counts {
		if c.picks >= minPicks || s.picks <= halveAfter {
			keys = append(keys, Key{Name: escape.KeyName(id.name), DB: id.db, Commands: float64(c.commands) / seconds})
		}
	}
	return hottest(keys, n)
}
