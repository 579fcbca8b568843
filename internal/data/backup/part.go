package backup

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// point holds all masters' positions in one second.
type point struct {
	Second int64      `json:"second"`
	Shards []Position `json:"shards"`
}

// pointID identifies a point in an object name. The sum of offsets only grows, so backups can be
// located in the log without clocks.
type pointID struct {
	sum    int64
	digest string
}

func (p point) id() (k pointID) {
	for _, s := range p.Shards {
		k.sum += s.Offset
	}
	digest := sha256.Sum256(fmt.Append(nil, p.Second, p.Shards))
	k.digest = fmt.Sprintf("%x", digest[:8])
	return k
}

func (p point) sameSlots(other point) bool {
	return slices.EqualFunc(p.Shards, other.Shards, func(a, b Position) bool { return slices.Equal(a.Slots, b.Slots) })
}

// checkpoint holds the masters' offsets, taken at most Slack after the start of Second.
type checkpoint struct {
	Second  int64         `json:"second"`
	Offsets []int64       `json:"offsets"`
	Slack   time.Duration `json:"slack"`
}

// partHeader is the header line of a log part, which covers all shards between two points. The shards'
// pieces follow it.
type partHeader struct {
	From point `json:"from"`
	To   point `json:"to"`
	// Shared holds the offsets up to which From's replication IDs apply. A failover changes the
	// IDs.
	Shared []int64 `json:"shared"`
	// Marks covers the last consecutive seconds.
	Marks []checkpoint `json:"marks"`
	// Pieces has one entry per shard, of size 0 without writes. A piece may extend past To.
	Pieces []Piece `json:"pieces"`
}

// holds reports whether the part contains position p of a shard.
func (h *partHeader) holds(shard int, p Position) bool {
	from, to := h.From.Shards[shard], h.To.Shards[shard]
	inRange := from.Offset <= p.Offset && p.Offset <= to.Offset
	return inRange && (p.ReplID == to.ReplID || p.ReplID == from.ReplID && p.Offset <= h.Shared[shard])
}

// includes reports whether the mark is at or after a backup in every shard. Two clocks need not agree on that.
func (at checkpoint) includes(m *Manifest) bool {
	return slices.EqualFunc(m.Shards, at.Offsets, func(s Shard, offset int64) bool { return s.Offset <= offset })
}

// logPart is the metadata in a log part's name: its place in the chain and the seconds that it covers.
type logPart struct {
	name string
	size int64
	// cold is set if the part is in an archive class, and so may be unreadable.
	cold bool
	// end is the second of its last point, and exact how many seconds up to that one have a mark.
	end, exact int64
	from, to   pointID
}

func (h *partHeader) name() string {
	from, to := h.From.id(), h.To.id()
	return fmt.Sprintf("%s-%d-%d-%s-%d-%s", time.Unix(h.To.Second, 0).UTC().Format(timeLayout), len(h.Marks), from.sum, from.digest, to.sum, to.digest)
}

func parsePart(name string) (p logPart, ok bool) {
	var end string
	_, err := fmt.Sscanf(strings.ReplaceAll(name, "-", " "), "%s %d %d %s %d %s", &end, &p.exact, &p.from.sum, &p.from.digest, &p.to.sum, &p.to.digest)
	t, ok := startTimeOf(end)
	p.name, p.end = name, t.Unix()
	return p, ok && err == nil
}

func (p *logPart) has(second int64) bool { return p.end-p.exact < second && second <= p.end }
