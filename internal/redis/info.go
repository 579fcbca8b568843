package redis

import (
	"context"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/site"
)

// Info is what one look at a server tells.
type Info struct {
	// Engine is "redis" or "valkey"; Version its own version, not the Redis
	// version that Valkey claims to be compatible with (hazard E1).
	Engine  string
	Version string
	RunID   string
	Uptime  time.Duration
	Clients int

	Role   fleet.Role
	ReplID string
	// ReplID2 is the lineage before the last promotion; zeros without one.
	ReplID2 string
	// SecondOffset is where the lineage of ReplID2 ended: what that had below this
	// offset, this server has. -1 without one.
	SecondOffset int64
	// Offset is how far the instance's own data has come. A replica of Redis 6.2 that waits for
	// a full sync has given up its place in the stream and says 1 in slave_repl_offset; later ones
	// do once they load what it brought.
	Offset int64
	// Master, LinkUp, LinkDownFor, SyncInProgress: a replica's link to its
	// master. LinkDownFor is 0 while it is up and negative when it never was.
	Master         fleet.Addr
	LinkUp         bool
	LinkDownFor    time.Duration
	SyncInProgress bool
	// Replicas are those that are connected to this server.
	Replicas []Replica

	// Loading: the dataset is being loaded, and only part of the commands answer.
	Loading bool
	// Ending: it was told to end, takes no more writes, and waits for its replicas to have all
	// that it has (Redis 7.0 and later; shutdown-timeout).
	Ending bool
	// AOF: the append-only file is on. SaveOK and AOFOK: the last background
	// save and the last append did not fail.
	AOF    bool
	SaveOK bool
	AOFOK  bool
	// AOFRewrite: the append-only file is being written anew, or is to be.
	AOFRewrite bool
	// Snapshot: a child writes one, to a file or to a replica.
	Snapshot bool
	// Commands counts those that were carried out, Errors the replies that were one, since the start
	// or since CONFIG RESETSTAT.
	Commands, Errors int64
	// MinReplicas is how many replicas must have answered within
	// min-replicas-max-lag for a master to take writes, 0 where it takes them
	// alone; GoodReplicas how many have.
	MinReplicas  int
	GoodReplicas int
	// Keys are all keys of all databases, Expiring those that have an expiry. Libraries of
	// functions are data as keys are, and count among them.
	Keys      int64
	Expiring  int64
	Libraries int64
	// UsedMemory counts against MaxMemory, without Uncounted; a MaxMemory of 0 is no
	// limit, nor is one below it, which is how INFO shows 2^63 and more. Policy says what is evicted. Backlog is the replication backlog's part.
	UsedMemory, Uncounted, MaxMemory, Backlog int64
	Policy                                    string
	// Evicted counts the keys that were evicted to stay within MaxMemory.
	Evicted int64
	// Rejected counts the clients that found maxclients reached. Refuses: some did a moment ago,
	// which who looks again and again fills in.
	Rejected int64
	Refuses  bool
	// OOMs counts the commands that were refused for want of memory since the start, or
	// since CONFIG RESETSTAT.
	OOMs int64
	// SaveStops: a snapshot that cannot be written has a master refuse writes (MISCONF):
	// there are save points, and stop-writes-on-bgsave-error is on (server.c,
	// writeCommandsDeniedByDiskError). An append-only file that cannot be written always
	// has.
	SaveStops bool
	// FullSyncs counts those that this server began with its replicas.
	FullSyncs int64

	ReplicaReadOnly bool
	ReplicaPriority int
	// PasswordOK: clients must give the password of this client. MasterAuthOK:
	// masterauth is that password, or the login that is derived from it.
	PasswordOK   bool
	MasterAuthOK bool
	// Barred are the ACL rules that keep clients from writing; empty where none does.
	Barred string
}

// Replica is one replica as its master sees it, by the address that it announces.
type Replica struct {
	Addr fleet.Addr
	// State is Online once the replica is in sync. After a full sync it may not get the
	// stream yet (Acknowledge).
	State string
	// Offset is what it acknowledged last, which it does once a second.
	Offset int64
	// LagBytes is how far behind it is. One look does not tell, and who looks again and again
	// fills it in.
	LagBytes int64
}

// Online is the state of a replica that is in sync.
const Online = "online"

// The places of the commands in an observation.
const (
	askServer = iota
	askClients
	askPersistence
	askReplication
	askKeyspace
	askMemory
	askStats
	askErrors
	askReadOnly
	askPriority
	askMinReplicas
	askSave
	askStopWrites
	askMasterAuth
	askACL
	askMasterUser // only in a group with redfleet's own users
)

// observation is one section per INFO, because Redis 6.2 takes no more than one.
func observation() [][]any {
	return [][]any{
		askServer:      {"INFO", "server"},
		askClients:     {"INFO", "clients"},
		askPersistence: {"INFO", "persistence"},
		askReplication: {"INFO", "replication"},
		askKeyspace:    {"INFO", "keyspace"},
		askMemory:      {"INFO", "memory"},
		askStats:       {"INFO", "stats"},
		askErrors:      {"INFO", "errorstats"},
		askReadOnly:    {"CONFIG", "GET", "replica-read-only"},
		askPriority:    {"CONFIG", "GET", "replica-priority"},
		askMinReplicas: {"CONFIG", "GET", "min-replicas-to-write"},
		askSave:        {"CONFIG", "GET", "save"},
		askStopWrites:  {"CONFIG", "GET", "stop-writes-on-bgsave-error"},
		askMasterAuth:  {"CONFIG", "GET", "masterauth"},
		askACL:         {"ACL", "GETUSER", "default"},
	}
}

// Observe looks at the server in one round trip. While the dataset is loading
// it answers too, with Loading set.
func (s *Server) Observe(ctx context.Context) (Info, error) {
	commands := observation()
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
			return Info{}, s.fail("INFO", err)
		}
	}
	in := Info{GoodReplicas: notCounted}
	for _, at := range []int{askServer, askClients, askPersistence, askReplication, askKeyspace, askMemory, askStats, askErrors} {
		section, _ := replies[at].Text()
		lines(section, in.take)
	}
	in.MinReplicas, _ = strconv.Atoi(directive(replies[askMinReplicas]))
	in.settle()
	in.ReplicaReadOnly = directive(replies[askReadOnly]) == "yes"
	in.ReplicaPriority, _ = strconv.Atoi(directive(replies[askPriority]))
	in.SaveStops = directive(replies[askSave]) != "" && directive(replies[askStopWrites]) == "yes"
	in.MasterAuthOK = digestOf(directive(replies[askMasterAuth])) == s.masterAuth && (s.masterUser == "" || directive(replies[askMasterUser]) == s.masterUser)
	acl, _ := replies[askACL].Slice()
	in.PasswordOK, in.Barred = asksFor(acl, s.digest), barred(acl)
	return in, nil
}

// notCounted: the server does not say how many good replicas it has, since it
// wants none or min-replicas-max-lag is 0, which turns that off.
const notCounted = -1

// RefusesWrites: a master that wants more good replicas than it has, and answers
// writes with NOREPLICAS.
func (in *Info) RefusesWrites() bool {
	return in.Role == fleet.RoleMaster && in.GoodReplicas < in.MinReplicas
}

// directive is the value in a CONFIG GET reply.
func directive(r *goredis.Cmd) string {
	list, err := r.Slice()
	if err != nil || len(list) < 2 {
		return ""
	}
	return text(list[1])
}

// take reads one line of INFO.
func (in *Info) take(key, value string) {
	switch key {
	case "redis_version":
		if in.Version == "" {
			in.Version = value
		}
	case "valkey_version":
		in.Version = value
	case "server_name":
		in.Engine = value
	case "run_id":
		in.RunID = value
	case "uptime_in_seconds":
		in.Uptime = seconds(value)
	case "connected_clients":
		in.Clients = int(number(value))
	case "loading":
		in.Loading = value == "1"
	case "shutdown_in_milliseconds":
		in.Ending = true
	case "aof_enabled":
		in.AOF = value == "1"
	case "aof_rewrite_in_progress", "aof_rewrite_scheduled":
		in.AOFRewrite = in.AOFRewrite || value == "1"
	case "rdb_bgsave_in_progress":
		in.Snapshot = value == "1"
	case "total_commands_processed":
		in.Commands = number(value)
	case "total_error_replies":
		in.Errors = number(value)
	case "rdb_last_bgsave_status":
		in.SaveOK = value == "ok"
	case "aof_last_write_status":
		in.AOFOK = value == "ok"
	case "rejected_connections":
		in.Rejected = number(value)
	case "sync_full":
		in.FullSyncs = number(value)
	default:
		if !in.takeMemory(key, value) {
			in.takeReplication(key, value)
		}
	}
}

func (in *Info) takeReplication(key, value string) {
	switch key {
	case "role":
		in.Role = fleet.RoleMaster
		if value == "slave" {
			in.Role = fleet.RoleReplica
		}
	case "master_replid":
		in.ReplID = value
	case "master_replid2":
		in.ReplID2 = value
	case "second_repl_offset":
		in.SecondOffset = number(value)
	case "master_repl_offset", "slave_repl_offset":
		in.Offset = max(in.Offset, number(value))
	case "master_host":
		in.Master.Host = fleet.Host(value)
	case "master_port":
		in.Master.Port = int(number(value))
	case "master_link_status":
		in.LinkUp = value == "up"
	case "master_link_down_since_seconds":
		in.LinkDownFor = seconds(value)
	case "min_slaves_good_slaves":
		in.GoodReplicas = int(number(value))
	case "master_sync_in_progress":
		in.SyncInProgress = value == "1"
	default:
		in.takeNumbered(key, value)
	}
}

// takeNumbered reads "slave0:ip=…" and "db0:keys=…".
func (in *Info) takeNumbered(key, value string) {
	switch {
	case numbered(key, "slave"):
		if r := parseReplica(value); r.Addr.Host != BackupHost && r.Addr.Host != site.HiddenHost {
			in.Replicas = append(in.Replicas, r)
		}
	case numbered(key, "db"):
		fields(value, func(k, v string) {
			switch k {
			case "keys":
				in.Keys += number(v)
			case "expires":
				in.Expiring += number(v)
			}
		})
	}
}

func parseReplica(list string) Replica {
	var r Replica
	fields(list, func(k, v string) {
		switch k {
		case "ip":
			r.Addr.Host = fleet.Host(v)
		case "port":
			r.Addr.Port = int(number(v))
		case "state":
			r.State = v
		case "offset":
			r.Offset = number(v)
		}
	})
	return r
}

// settle fills in what needs the whole reply.
func (in *Info) settle() {
	if in.Engine == "" {
		in.Engine = fleet.EngineRedis
	}
	if in.Master == site.Nowhere() {
		in.Master = fleet.Addr{}
	}
	if in.GoodReplicas == notCounted {
		in.GoodReplicas, in.MinReplicas = 0, 0
	}
}

// numbered tells whether key is the word with a number after it.
func numbered(key, word string) bool {
	digits, ok := strings.CutPrefix(key, word)
	if !ok || digits == "" {
		return false
	}
	for i := range len(digits) {
		if digits[i] < '0' || digits[i] > '9' {
			return false
		}
	}
	return true
}

func seconds(value string) time.Duration { return time.Duration(number(value)) * time.Second }
