package redis

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Purposes returns the internal users that an instance needs.
func Purposes(kind fleet.Kind, topology fleet.Topology) []fleet.Purpose {
	all := []fleet.Purpose{fleet.ForRedfleet, fleet.ForMetrics, fleet.ForProxy}
	if kind == fleet.KindRedis {
		all = append(all, fleet.ForReplication, fleet.ForBackup)
	}
	if topology != fleet.Cluster { // a replication group can gain sentinels while serving
		all = append(all, fleet.ForSentinel)
	}
	return all
}

// WaitChannel is where a proxy publishes an empty message, so that WAIT on a new connection covers earlier writes.
const WaitChannel = "__redfleet__:wait"

// PermissionsVersion is raised when redfleet grants a user more, so that an upgraded agent updates existing users.
const PermissionsVersion = 6

// Permissions returns an internal user's ACL rules for an instance. Add any new command here and to
// TestEachPermissionIsNeededLong. Do not name subcommands that Redis 7.0 lacks: the running engine,
// which may be older than the installed one, would reject the whole user.
func Permissions(p fleet.Purpose, g fleet.InstanceGoal) []string {
	if g.Kind == fleet.KindSentinel {
		return strings.Fields(map[fleet.Purpose]string{
			fleet.ForRedfleet: "+info +sentinel +client +publish +subscribe +acl|getuser +acl|list +acl|log allchannels",
			fleet.ForMetrics:  "+info +sentinel|masters +sentinel|replicas +sentinel|sentinels +sentinel|ckquorum",
			fleet.ForProxy:    "+sentinel|get-master-addr-by-name +sentinel|master",
			fleet.ForSentinel: "+ping +client|setname +publish +sentinel|is-master-down-by-addr &" + helloChannel,
		}[p])
	}
	only := func(where bool, rights string) []string {
		if !where {
			return nil
		}
		return strings.Fields(rights)
	}
	cluster, valkey := g.Topology == fleet.Cluster, g.Engine == fleet.EngineValkey
	switch p {
	case fleet.ForRedfleet:
		return slices.Concat(strings.Fields("+ping +info +role +config +client +acl|getuser +acl|list +acl|log +bgrewriteaof +replconf +wait "+
			"+publish +pubsub|numsub &__redfleet__:* +get +set +del ~redfleet:*"), only(!cluster, "+replicaof +acl|users"), only(cluster, "+cluster +readonly +flushall"))
	case fleet.ForReplication:
		// Valkey's dual-channel replication uses SYNC, and its atomic slot migration writes as this
		// user.
		return slices.Concat([]string{"+psync", "+replconf"}, only(valkey, "+sync"), only(valkey && cluster, "+cluster +select +@write allkeys"))
	case fleet.ForSentinel:
		// Valkey 9.0.0 Sentinel sends FAILOVER ABORT with every role change.
		return slices.Concat(strings.Fields("+ping +info +client|setname +subscribe +publish +multi +exec +slaveof +config|rewrite +client|kill +script|kill &"+helloChannel),
			only(valkey, "+failover"))
	case fleet.ForMetrics:
		return slices.Concat(strings.Fields("+info +config|get +slowlog|len +slowlog|get +latency|latest +latency|histogram"), only(cluster, "+cluster|info"))
	case fleet.ForProxy:
		return slices.Concat(strings.Fields("+ping +info +command +client|unblock +subscribe +unsubscribe &"+noticeChannel+" &"+writersChannel),
			[]string{"&" + clientsChannel + "*"},
			only(cluster, "+cluster|nodes +cluster|info +readonly +multi +exec +set +del ~redfleet:{*}:wait"),
			only(!cluster, "+pubsub|numsub +spublish &"+WaitChannel+" &"+lapseChannel), only(!cluster || valkey, "+select"),
			only(!cluster, "+role +wait +acl|users"))
	case fleet.ForAdmin:
		return []string{"~*", "&*", fleet.AllCommands}
	case fleet.ForBackup:
		return slices.Concat([]string{"+info", "+psync", "+replconf", "+client|list"},
			only(!cluster, "+role"), only(cluster, "+cluster +client|pause"))
	}
	return nil
}
