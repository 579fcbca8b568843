// Package tuning chooses the settings that an agent changes for a while, to avoid a full sync or to shorten it. It performs
// no I/O.
package tuning

import (
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/templates"
)

// The directives that change.
const (
	Backlog     = "repl-backlog-size"
	Compression = "rdbcompression"
	SyncDelay   = "repl-diskless-sync-delay"
	MaxMemory   = "maxmemory"
)

// Names returns those directives.
func Names() [4]string { return [4]string{Backlog, Compression, SyncDelay, MaxMemory} }

// Values has a value for each of Names, or "" for its usual one.
type Values [4]string

// The positions in Values of the two directives that change together.
const (
	BacklogAt   = 0
	MaxMemoryAt = 3
)

// Usual returns the values of a new server, or "" for those that the spec sets. Only a usual value is ever replaced.
// That of maxmemory is the group's limit, or "" if it has none.
func Usual(config fleet.Directives) Values {
	usual := Values{strconv.FormatInt(templates.BacklogSize(config), 10), "yes", "0"}
	for i, name := range Names() {
		if config.Value(name) != "" {
			usual[i] = ""
		}
	}
	if limit := templates.MaxMemory(config); limit > 0 {
		usual[MaxMemoryAt] = strconv.FormatInt(limit, 10)
	}
	return usual
}

const (
	// minMemory is the smallest dataset whose compression takes a noticeable time.
	minMemory = 64 << 20
	// maxExpansion bounds the size of an uncompressed file, relative to the current files. With a better compression ratio,
	// a slow disk or network would lose more time than the CPU saves.
	maxExpansion = 3
	// diskReserve, times the server's memory, leaves room for a new snapshot, a new AOF, and as much again.
	diskReserve = 4
)

// SkipsCompression reports whether a save that the group waits for should be uncompressed, which about halves its time.
func SkipsCompression(memory, fileSize, freeDisk int64) bool {
	return memory >= minMemory && memory <= maxExpansion*fileSize && freeDisk >= diskReserve*memory
}

// Host supplies the facts that cost a system call or a query, and are rarely needed.
type Host struct {
	// SkipsCompression applies the function of that name to the server.
	SkipsCompression func() bool
	// FreeMemory returns the server's share of the node's available memory.
	FreeMemory func() int64
	// RunningPeers counts the group's other servers that accept connections.
	RunningPeers func() int
}

// State is what an agent remembers about one server process. Losing it only ends the changes early.
type State struct {
	runID string
	// loadTime is how long the process was seen loading its own files, and joined is set once it has had a link.
	loadTime time.Duration
	joined   bool
	// aloneSince is when it was first seen without a link or a complete AOF.
	aloneSince time.Time
	replicas   map[fleet.Addr]replica
}

const (
	// maxDuration ends each change even if its cause persists.
	maxDuration = 30 * time.Minute
	// slowLoad is the shortest load after which a shared fork is worth a delay, which ranges from it to maxSyncDelay.
	slowLoad, maxSyncDelay = 2 * time.Second, 30 * time.Second
)

// Next returns the values that a server should have now. hasAOF is set unless an AOF is wanted but incomplete.
func (s *State) Next(g *fleet.InstanceGoal, in *redis.Info, hasAOF bool, host Host, now time.Time) Values {
	if s.runID != in.RunID {
		*s = State{runID: in.RunID}
	}
	linked := in.LinkUp || in.OnlineReplicas() > 0
	s.joined = s.joined || linked || in.SyncInProgress
	if in.Loading && !s.joined {
		s.loadTime = in.Uptime
	}
	settled := linked && hasAOF && in.OnlineReplicas() == len(in.Replicas) || len(g.Servers) == 1
	if settled || s.aloneSince.IsZero() {
		s.aloneSince = now
	}
	var compression, delay string
	if !settled && now.Sub(s.aloneSince) < maxDuration {
		if host.SkipsCompression() {
			compression = "no"
		}
		delay = s.syncDelay(in, host)
	}
	backlog, limit := s.backlog(g, in, host, now)
	return Values{backlog, compression, delay, limit}
}

// syncDelay makes the replicas share one fork after a cold start. They finish loading at different times, so the master
// waits until all that are running have asked. Any loading server may become that master.
func (s *State) syncDelay(in *redis.Info, host Host) string {
	if s.joined || s.loadTime < slowLoad {
		return ""
	}
	if peers := host.RunningPeers(); peers < 2 || len(in.Replicas) >= peers {
		return ""
	}
	return strconv.Itoa(int(min(slowLoad+s.loadTime/2, maxSyncDelay).Seconds()))
}
