package redis

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Instance is one entry of SENTINEL MASTER, REPLICAS or SENTINELS. Ages are as of the reply, with
// millisecond precision.
type Instance struct {
	Addr fleet.Addr
	// RunID is a sentinel's myid, or a server's run id once its INFO was read.
	RunID string
	// Flags is the raw list, such as "slave,s_down,disconnected".
	Flags string
	// PingPending is the age of the unanswered PING, or 0.
	PingPending time.Duration
	// LastAnswer is the age of the last valid PING reply (PONG, LOADING or MASTERDOWN), or of the
	// link if there was none.
	LastAnswer time.Duration
	// DownFor is how long the instance has been subjectively down; 0 when it is not.
	DownFor   time.Duration
	DownAfter time.Duration

	// Master fields.

	ConfigEpoch  uint64
	NumReplicas  int
	NumSentinels int // excluding this one
	Quorum       int
	// FailoverState is empty without a failover.
	FailoverState   string
	FailoverTimeout time.Duration
	ParallelSyncs   int

	// Replica fields, from its INFO.

	// ReportsMaster means the replica reports role master. RoleAge is how long it has reported its role.
	// A master has both too.
	ReportsMaster bool
	RoleAge       time.Duration

	// InfoAge is the age of the last INFO. Master is zero before the first one.
	InfoAge time.Duration
	Master  fleet.Addr
	LinkUp  bool
	// LinkDownFor is how long the replica's link to its master has been down; 0
	// while it is up, negative when it never was up.
	LinkDownFor time.Duration
	Priority    int
	Offset      int64
}

// Has reports whether a flag is set.
func (i *Instance) Has(flag string) bool {
	return slices.Contains(strings.Split(i.Flags, ","), flag)
}

// Down reports whether the instance is subjectively or objectively down.
func (i *Instance) Down() bool { return i.Has("s_down") || i.Has("o_down") }

// ageTolerance is the tolerance for comparing ages in one entry, since Sentinel rereads its clock for
// each.
const ageTolerance = 2 * time.Millisecond

// Reached reports whether the instance has answered a PING since the sentinel started (hazard S21).
// sure is false during the few milliseconds in which the reply is ambiguous; retry after
// 2*ageTolerance.
//
// In sentinel.c, createInstanceLink sets act_ping_time and then last_avail_time to now, so
// PingPending >= LastAnswer until the first reply. A valid reply clears the former and updates the
// latter, and the next PING follows at least a ping period later. From then on LastAnswer >
// PingPending, except while both are 0. A rejected password changes neither.
func (i *Instance) Reached() (reached, sure bool) {
	if i.LastAnswer > i.PingPending+ageTolerance {
		return true, true
	}
	return false, i.PingPending > 0
}

// Sentinel's promotion limits (sentinel.c: sentinelSelectSlave, SENTINEL_PING_PERIOD,
// SENTINEL_INFO_PERIOD).
const (
	pingPeriod = time.Second
	infoPeriod = 10 * time.Second
	// A replica's link may be down for linkDownPeriods times down-after, plus the master's
	// downtime.
	linkDownPeriods = 10
)

// Promotable reports whether sentinelSelectSlave would accept this replica: up and connected, a
// PING reply within 5 s, INFO within 30 s (5 s if the master is down), priority above 0, and its
// link down for at most 10 × down-after plus the master's downtime. CKQUORUM does not check this
// (hazard S6).
//
// A replica that never synced passes these rules (hazard S19), so callers should also check LinkUp.
func (i *Instance) Promotable(master *Instance) bool {
	infoLimit := 3 * infoPeriod
	linkLimit := linkDownPeriods * master.DownAfter
	if master.Has("s_down") {
		infoLimit = 5 * pingPeriod
		linkLimit += master.DownFor
	}
	switch {
	case i.Down(), i.Has("disconnected"):
		return false
	case i.LastAnswer > 5*pingPeriod:
		return false
	case i.Priority == 0:
		return false
	case i.Master == fleet.Addr{}, i.InfoAge > infoLimit:
		return false
	default:
		return i.LinkDownFor <= linkLimit
	}
}

// A sentinel demotes a replica that has reported the master role for demoteAfter (sentinel.c:
// sentinelRefreshInstanceInfo). promotionTime allows for a switchover to reach all sentinels.
const demoteAfter, promotionTime = 8 * time.Second, 2 * time.Second

// WouldDemote reports whether the sentinel could undo this replica's promotion, because its next INFO is near and the
// last one dates from an earlier time as master (hazard S25). An overdue INFO does not count, since it may never come.
func (i *Instance) WouldDemote() bool {
	return i.ReportsMaster && i.RoleAge > demoteAfter-promotionTime && i.InfoAge < infoPeriod+promotionTime
}

func parseInstances(items []any) []Instance {
	list := make([]Instance, 0, len(items))
	for _, item := range items {
		pairs, _ := item.([]any)
		list = append(list, parseInstance(pairs))
	}
	return list
}

// parseReplicas leaves out the entries for clients such as redis-cli --rdb, which announce no port (hazard S28).
func parseReplicas(items []any) []Instance {
	return slices.DeleteFunc(parseInstances(items), func(i Instance) bool { return i.Addr.Port == 0 })
}

// parseInstance reads the flat list of names and values of one entry.
func parseInstance(pairs []any) Instance {
	var i Instance
	for n := 0; n+1 < len(pairs); n += 2 {
		i.parseField(text(pairs[n]), pairs[n+1])
	}
	return i
}

// parseField reads the fields that every kind of instance has.
func (i *Instance) parseField(key string, v any) {
	switch key {
	case "ip":
		i.Addr.Host = fleet.Host(text(v))
	case "port":
		i.Addr.Port = int(number(v))
	case "runid":
		i.RunID = text(v)
	case "flags":
		i.Flags = text(v)
	case "last-ping-sent":
		i.PingPending = millis(v)
	case "last-ok-ping-reply":
		i.LastAnswer = millis(v)
	case "s-down-time":
		i.DownFor = millis(v)
	case "down-after-milliseconds":
		i.DownAfter = millis(v)
	case "info-refresh":
		i.InfoAge = millis(v)
	default:
		i.parseMaster(key, v)
	}
}

func (i *Instance) parseMaster(key string, v any) {
	switch key {
	case "config-epoch":
		i.ConfigEpoch = uint64(max(0, number(v)))
	case "num-slaves":
		i.NumReplicas = int(number(v))
	case "num-other-sentinels":
		i.NumSentinels = int(number(v))
	case "quorum":
		i.Quorum = int(number(v))
	case "failover-state":
		i.FailoverState = text(v)
	case "failover-timeout":
		i.FailoverTimeout = millis(v)
	case "parallel-syncs":
		i.ParallelSyncs = int(number(v))
	default:
		i.parseReplicaField(key, v)
	}
}

func (i *Instance) parseReplicaField(key string, v any) {
	switch key {
	case "master-host":
		if host := text(v); host != "?" {
			i.Master.Host = fleet.Host(host)
		}
	case "role-reported":
		i.ReportsMaster = text(v) == "master"
	case "role-reported-time":
		i.RoleAge = millis(v)
	case "master-port":
		i.Master.Port = int(number(v))
	case "master-link-status":
		i.LinkUp = text(v) == "ok"
	case "master-link-down-time":
		i.LinkDownFor = millis(v)
	case "slave-priority":
		i.Priority = int(number(v))
	case "slave-repl-offset":
		i.Offset = number(v)
	}
}

func millis(v any) time.Duration { return time.Duration(number(v)) * time.Millisecond }
