package relay

import (
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// A SCAN cursor is valid only in the process that returned it; another one would skip keys. The relay therefore tags
// each cursor with its server, and restarts an iteration whose server has changed. SCAN permits the duplicates.

const (
	// The tag occupies high bits, which a server ignores, so a tagged cursor also works in a script or a transaction.
	// Cursors stay below 2^53, the largest integer of JavaScript.
	tagShift, tagCount = 40, 1<<13 - 1
	// restartCursor has a tag and no position, which the relay otherwise never returns.
	restartCursor = 1 << tagShift
	// shardBits is the width of the low part of a cluster's SCAN cursor, which stands for a shard in one layout.
	shardBits = 16
)

// processID names a server process. It is the same on all proxies and changes on restart.
func (r *Relay) processID(s *server) string {
	if s == nil {
		return ""
	}
	return s.addr.String() + " " + r.route.RunIDs[s.addr]
}

// handleScan handles SCAN and its relatives.
func (s *session) handleScan(c call) bool {
	at := 2
	if c.name == "scan" {
		at = 1
	}
	if len(c.args) <= at {
		return s.wrongArity(c)
	}
	cursor, err := strconv.ParseUint(string(c.args[at]), 10, 64)
	switch {
	case at == 1 && s.relay.Cluster:
		return s.scanCluster(c)
	case err != nil:
		return s.passThrough(c)
	}
	tag, position := cursor>>tagShift, cursor%restartCursor
	c.args[at] = strconv.AppendUint(nil, position, 10)
	r := s.forward(resp.Command(c.args...), s.relay.slotOf(c), s.commandFlags(c))
	r.finish = func(reply []byte) []byte {
		return withCursor(reply, func(next uint64) uint64 {
			served := 1 + uint64(crc32.ChecksumIEEE([]byte(s.relay.processID(r.link.server))))%tagCount
			switch {
			case tag != 0 && position != 0 && tag != served:
				return restartCursor
			case next == 0:
				return 0
			}
			return served<<tagShift | next
		})
	}
	return true
}

// withCursor replaces the cursor in a reply, unless that is an error.
func withCursor(reply []byte, replace func(next uint64) uint64) []byte {
	items := resp.Items(reply)
	if len(items) != 2 {
		return reply
	}
	next, _ := strconv.ParseUint(resp.Text(items[0]), 10, 64)
	return append(resp.AppendBulk([]byte("*2\r\n"), strconv.FormatUint(replace(next), 10)), items[1]...)
}

// layoutTag changes when a shard of a cluster gets another server or other slots. It leaves room to add a shard's
// index.
func (s *session) layoutTag() uint64 {
	r, sum := s.relay, crc32.NewIEEE()
	for i, sh := range r.shards {
		fmt.Fprintln(sum, r.processID(s.serverOf(sh)), r.route.Shards[i].Slots)
	}
	// A client may continue at another proxy, so all versions must compute the same tag. It is never below 128.
	high, low := sum.Sum32()>>16%255, sum.Sum32()%uint32(max(1, 128-len(r.shards)))
	return uint64(high<<8 + 128 + low)
}

// scanCluster iterates over the shards of a cluster in turn. The cursor 127 is valid in no layout, so it restarts.
func (s *session) scanCluster(c call) bool {
	shards := s.relay.shards
	if len(shards) == 0 {
		return s.awaitRoute()
	}
	cursor, err := strconv.ParseUint(string(c.args[1]), 10, 64)
	if err != nil {
		return s.refuse("ERR invalid cursor")
	}
	layout := s.layoutTag()
	at, position := cursor%(1<<shardBits)-layout, cursor>>shardBits
	if at >= uint64(len(shards)) {
		at, position = 0, 0
	}
	c.args[1] = strconv.AppendUint(nil, position, 10)
	s.forward(resp.Command(c.args...), shards[at].slot, s.commandFlags(c)).finish = func(reply []byte) []byte {
		return withCursor(reply, func(next uint64) uint64 {
			switch {
			case s.layoutTag() != layout:
				return 127
			case next != 0:
				return next<<shardBits | (layout + at)
			case at+1 < uint64(len(shards)):
				return layout + at + 1
			}
			return 0
		})
	}
	return true
}
