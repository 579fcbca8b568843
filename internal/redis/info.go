package redis

import (
	"context"
	"strconv"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Info is one observation of a server.
type Info struct {
	// Engine is "redis" or "valkey"; Version its own version, not the Redis
	// version that Valkey claims to be compatible with (hazard E1).
	Engine  string
	Version string
	RunID   string
	Uptime  time.Duration
	Clients int
	// Time is the server's clock, read before all other fields.
	Time time.Time

	Role   fleet.Role
	ReplID string
	// ReplID2 is the replication ID before the last promotion, or all zeros.
	ReplID2 string
	// SecondOffset is the offset up to which the server shares ReplID2's history, or -1.
	SecondOffset int64
	// Offset is the replication offset of the local data. slave_repl_offset alone is not enough: it
	// reads 1 while Redis 6.2 waits for a full sync, and while later versions load one.
	Offset int64
	// These describe a replica's link to its master. LinkDownFor is 0 while it is up, and negative
	// if it never was. LinkIdle is the time since the last traffic while it is up.
	Master         fleet.Addr
	LinkUp         bool
	LinkDownFor    time.Duration
	LinkIdle       time.Duration
	SyncInProgress bool
	// BacklogSize is repl-backlog-size, and BacklogStart the offset of the backlog's first byte.
	BacklogSize, BacklogStart int64
	// Loaded and Received count the bytes of a running load and of a full sync's transfer. Forked counts the keys that
	// a running snapshot or AOF rewrite has written.
	Loaded, Received, Forked Portion
	// Replicas lists the connected replicas.
	Replicas []Replica

	// Loading means the dataset is loading, so only some commands work.
	Loading bool
	// RefusesReads means a replica answers PING with MASTERDOWN, which Redis 6.2 never does. Only ObserveRole sets it.
	RefusesReads bool
	// Ending means the server is shutting down, with writes paused while replicas catch up
	// (shutdown-timeout, Redis 7.0 and later).
	Ending bool
	// AOF means appendonly is on. SaveOK and AOFOK mean the last background save and AOF write
	// succeeded.
	AOF    bool
	SaveOK bool
	AOFOK  bool
	// AOFRewrite means a rewrite is running or scheduled.
	AOFRewrite bool
	// AOFRewriteFailed means the last rewrite failed, and AOFPending that data waits to be written.
	AOFRewriteFailed, AOFPending bool
	// AOFSize is the size of the AOF once its buffer is written.
	AOFSize int64
	// AOFBuffer is the size of that buffer.
	AOFBuffer int64
	// Changes counts the writes since the last snapshot, which finished at LastSave in Unix seconds.
	Changes, LastSave int64
	// Snapshot means a background save to a file or replica is running.
	Snapshot bool
	// Commands and Errors count commands and error replies since startup or CONFIG RESETSTAT.
	Commands, Errors int64
	Flushes          Flushes
	// Hits and Misses count the key lookups that did and did not find their key.
	Hits, Misses int64
	// MinReplicas is the effective min-replicas-to-write. GoodReplicas counts the replicas within
	// min-replicas-max-lag.
	MinReplicas  int
	GoodReplicas int
	// Keys counts the keys in all databases plus function libraries, which are data too. Expiring
	// counts keys with a TTL.
	Keys      int64
	Expiring  int64
	Libraries int64
	// UsedMemory minus Uncounted counts against MaxMemory. MaxMemory is unlimited if 0 or negative,
	// which is how INFO shows 2^63 and above. Backlog is the replication backlog's memory, and
	// Policy is maxmemory-policy.
	UsedMemory, Uncounted, MaxMemory, Backlog int64
	Policy                                    string
	// Evicted counts the keys that were evicted to stay within MaxMemory.
	Evicted int64
	// Rejected counts connections refused by maxclients. The polling caller sets Refuses if that
	// happened recently.
	Rejected int64
	Refuses  bool
	// OOMs counts OOM errors since startup or CONFIG RESETSTAT.
	OOMs int64
	// ErrorCounts has the parts of Errors by their code, such as READONLY.
	ErrorCounts map[string]int64
	// SaveStops means a failed snapshot makes a master reject writes (MISCONF): save points are set
	// and stop-writes-on-bgsave-error is on. A failed AOF write always does (server.c,
	// writeCommandsDeniedByDiskError).
	SaveStops bool
	// FullSyncs counts the full syncs started with replicas.
	FullSyncs int64
	// Skipped counts the commands from a master or an AOF that failed here. See Server.SkippedWrites.
	Skipped   int64
	excusable int64
	// BufferedSync means that this replica has buffered writes during a dual-channel sync (Valkey).
	BufferedSync bool

	ReplicaReadOnly bool
	ReplicaPriority int
	// PasswordOK means the server requires this client's password. MasterAuthOK means masterauth is
	// that password or the login derived from it.
	PasswordOK   bool
	MasterAuthOK bool
	// Barred holds the ACL rules that prevent client writes, if any.
	Barred string

	// commandStats is the text of INFO commandstats.
	commandStats string
}

// Portion is the completed part of some work. Total is 0 or less if unknown, as in a diskless sync.
type Portion struct{ Done, Total int64 }

// Replica is one replica as its master sees it, by the address that it announces.
type Replica struct {
	Addr fleet.Addr
	// State is Online once the replica is in sync, although after a full sync the stream may not
	// have started (see Acknowledge).
	State string
	// Offset is the last acknowledged offset, updated once a second.
	Offset int64
	// Silence is the time since that acknowledgement, in whole seconds.
	Silence time.Duration
	// LagBytes is set by the polling caller, since it takes several observations.
	LagBytes int64
}

// Online is the state of a replica that is in sync.
const Online = "online"

// Command indexes in an observation.
const (
	infoServer = iota
	infoClients
	infoPersistence
	infoReplication
	infoKeyspace
	infoMemory
	infoStats
	infoErrors
	infoCommands
	configReadOnly
	configPriority
	configMinReplicas
	configSave
	configStopWrites
	configMasterAuth
	aclDefaultUser
	configMasterUser // only with internal users
)

// observeCommands returns Observe's commands. Redis 6.2 accepts only one section per INFO.
func observeCommands() [][]any {
	return [][]any{
		infoServer:        {"INFO", "server"},
		infoClients:       {"INFO", "clients"},
		infoPersistence:   {"INFO", "persistence"},
		infoReplication:   {"INFO", "replication"},
		infoKeyspace:      {"INFO", "keyspace"},
		infoMemory:        {"INFO", "memory"},
		infoStats:         {"INFO", "stats"},
		infoErrors:        {"INFO", "errorstats"},
		infoCommands:      {"INFO", "commandstats"},
		configReadOnly:    {"CONFIG", "GET", "replica-read-only"},
		configPriority:    {"CONFIG", "GET", "replica-priority"},
		configMinReplicas: {"CONFIG", "GET", "min-replicas-to-write"},
		configSave:        {"CONFIG", "GET", "save"},
		configStopWrites:  {"CONFIG", "GET", "stop-writes-on-bgsave-error"},
		configMasterAuth:  {"CONFIG", "GET", "masterauth"},
		aclDefaultUser:    {"ACL", "GETUSER", "default"},
	}
}

// Observe reads the server's state in one round trip. It also works while the dataset is loading.
func (s *Server) Observe(ctx context.Context) (Info, error) {
	commands := observeCommands()
	if s.masterUser != "" {
		commands = append(commands, command("CONFIG", "GET", "masteruser"))
	}
	replies, err := s.pipeline(ctx, commands...)
	if closedByPeer(err) { // a healthy server closes its clients' connections when Sentinel changes its role
		replies, err = s.pipeline(ctx, commands...)
	}
	if err != nil {
		return Info{}, err
	}
	for _, r := range replies {
		if err := r.Err(); err != nil {
			return Info{}, s.wrapError("INFO", err)
		}
	}
	in := Info{GoodReplicas: notCounted}
	for _, at := range []int{infoServer, infoClients, infoPersistence, infoReplication, infoKeyspace, infoMemory, infoStats, infoErrors} {
		section, _ := replies[at].Text()
		EachInfoLine(section, in.parseField)
	}
	in.commandStats, _ = replies[infoCommands].Text()
	in.Flushes = parseFlushes(replies)
	in.MinReplicas, _ = strconv.Atoi(directive(replies[configMinReplicas]))
	in.finishParsing()
	in.ReplicaReadOnly = directive(replies[configReadOnly]) == "yes"
	in.ReplicaPriority, _ = strconv.Atoi(directive(replies[configPriority]))
	in.SaveStops = directive(replies[configSave]) != "" && directive(replies[configStopWrites]) == "yes"
	in.MasterAuthOK = s.replicatesAsExpected(replies)
	acl, _ := replies[aclDefaultUser].Slice()
	in.PasswordOK, in.Barred = requiresPassword(acl, s.digest), denyingRules(acl)
	return in, nil
}

// notCounted means INFO omits the good replicas, because min-replicas-to-write or
// min-replicas-max-lag is 0.
const notCounted = -1

// RefusesWrites reports whether the server is a master that rejects writes with NOREPLICAS.
func (in *Info) RefusesWrites() bool {
	return in.Role == fleet.RoleMaster && in.GoodReplicas < in.MinReplicas
}

// directive returns the value in a CONFIG GET reply.
func directive(r *goredis.Cmd) string {
	list, err := r.Slice()
	if err != nil || len(list) < 2 {
		return ""
	}
	return text(list[1])
}
