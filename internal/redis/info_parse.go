package redis

import (
	"cmp"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// parseField reads one line of INFO.
func (in *Info) parseField(key, value string) {
	switch key {
	case "redis_version":
		in.Version = cmp.Or(in.Version, value)
	case "valkey_version":
		in.Version = value
	case "server_name":
		in.Engine = value
	case "run_id":
		in.RunID = value
	case "uptime_in_seconds":
		in.Uptime = seconds(value)
	case "server_time_usec":
		in.Time = time.UnixMicro(number(value))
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
	case "keyspace_hits":
		in.Hits = number(value)
	case "keyspace_misses":
		in.Misses = number(value)
	case "total_error_replies":
		in.Errors = number(value)
	case "rdb_last_bgsave_status":
		in.SaveOK = value == "ok"
	case "aof_last_bgrewrite_status":
		in.AOFRewriteFailed = value == "err"
	case "aof_buffer_length":
		in.AOFPending, in.AOFBuffer = value != "0", number(value)
		in.AOFSize += number(value)
	case "aof_current_size":
		in.AOFSize += number(value)
	case "rdb_changes_since_last_save":
		in.Changes = number(value)
	case "rdb_last_save_time":
		in.LastSave = number(value)
	case "aof_last_write_status":
		in.AOFOK = value == "ok"
	case "rejected_connections":
		in.Rejected = number(value)
	case "unexpected_error_replies":
		in.Skipped = number(value)
	case "sync_full":
		in.FullSyncs = number(value)
	default:
		if !in.parseMemory(key, value) {
			in.parseReplication(key, value)
		}
	}
}

func (in *Info) parseReplication(key, value string) {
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
	case "master_last_io_seconds_ago":
		in.LinkIdle = max(seconds(value), 0)
	case "min_slaves_good_slaves":
		in.GoodReplicas = int(number(value))
	case "slave_priority":
		in.ReplicaPriority = int(number(value))
	case "replicas_repl_buffer_peak":
		in.BufferedSync = value != "0"
	case "master_sync_in_progress":
		in.SyncInProgress = value == "1"
	case "repl_backlog_size":
		in.BacklogSize = number(value)
	case "repl_backlog_first_byte_offset":
		in.BacklogStart = number(value)
	default:
		in.parseProgress(key, value)
	}
}

func (in *Info) parseProgress(key, value string) {
	switch key {
	case "loading_loaded_bytes":
		in.Loaded.Done = number(value)
	case "loading_total_bytes":
		in.Loaded.Total = number(value)
	case "master_sync_read_bytes":
		in.Received.Done = number(value)
	case "master_sync_total_bytes":
		in.Received.Total = number(value)
	case "current_save_keys_processed":
		in.Forked.Done = number(value)
	case "current_save_keys_total":
		in.Forked.Total = number(value)
	default:
		in.parseNumbered(key, value)
	}
}

// parseNumbered reads "slave0:ip=…" and "db0:keys=…".
func (in *Info) parseNumbered(key, value string) {
	switch {
	case numbered(key, "slave"):
		if r := parseReplica(value); r.Addr.Host != BackupHost && r.Addr.Host != site.HiddenHost {
			in.Replicas = append(in.Replicas, r)
		}
	case numbered(key, "db"):
		eachField(value, func(k, v string) {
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
	eachField(list, func(k, v string) {
		switch k {
		case "ip":
			r.Addr.Host = fleet.Host(v)
		case "port":
			r.Addr.Port = int(number(v))
		case "state":
			r.State = v
		case "offset":
			r.Offset = number(v)
		case "lag":
			r.Silence = seconds(v)
		}
	})
	return r
}

// finishParsing fills in what needs the whole reply.
func (in *Info) finishParsing() {
	in.Engine = cmp.Or(in.Engine, fleet.EngineRedis)
	if in.Master == site.Nowhere() {
		in.Master = fleet.Addr{}
	}
	if in.GoodReplicas == notCounted {
		in.GoodReplicas, in.MinReplicas = 0, 0
	}
}

// numbered reports whether key is word followed by digits.
func numbered(key, word string) bool {
	digits, ok := strings.CutPrefix(key, word)
	if !ok || digits == "" {
		return false
	}
	return strings.Trim(digits, "0123456789") == ""
}

func seconds(value string) time.Duration { return time.Duration(number(value)) * time.Second }
