package redis

import (
	"strings"

	goredis "github.com/redis/go-redis/v9"
)

// OwnFlushMarker is the command that a restore or import sends right after its FLUSHALL, so that agents can tell that
// flush from an application's by the call counters alone. It has no effect, every engine has it, and applications do not
// use it.
const OwnFlushMarker = "LOLWUT"

// Flushes has the counters that reveal a flush. All but Keys, DataBytes and Freeing count since startup or
// CONFIG RESETSTAT.
type Flushes struct {
	// All, DB and Own count the successful calls of FLUSHALL, FLUSHDB and OwnFlushMarker.
	All, DB, Own int64
	// Keys has the number of keys in each database that has any.
	Keys map[string]int64
	// DataBytes is the memory that the keys of all databases take, or 0 if it is not known.
	DataBytes int64
	// Freed and Freeing count the objects that a background thread has freed, and has yet to free. An asynchronous flush
	// adds all its keys. Any other deletion adds a key only if it has many elements.
	Freed, Freeing int64
	// OtherwiseFreed is an upper bound for the part of those objects that is not from a flush or a slot migration.
	OtherwiseFreed int64
	// Migrations increases during an atomic slot migration of Redis, which then drops keys as a flush does.
	Migrations int64
}

// maxFreedPerMicrosecond is more than the number of keys that a server can hand to its background thread in that time.
const maxFreedPerMicrosecond = 5

// parseFlushes reads the replies to observeCommands. It runs at every poll, so it parses only the lines that it needs.
func parseFlushes(replies []*goredis.Cmd) Flushes {
	f := Flushes{Keys: map[string]int64{}}
	parse := func(key, value string) {
		switch name := strings.TrimPrefix(key, "cmdstat_"); name {
		case "flushall":
			f.All = succeededCalls(value)
		case "flushdb":
			f.DB = succeededCalls(value)
		case "lolwut":
			f.Own = succeededCalls(value)
		case "used_memory_dataset":
			f.DataBytes = number(value)
		case "lazyfreed_objects":
			f.Freed = number(value)
		case "lazyfree_pending_objects":
			f.Freeing = number(value)
		case "expired_keys", "evicted_keys":
			f.OtherwiseFreed += number(value)
		case "delex", "rename", "expire", "pexpire", "expireat", "pexpireat", "restore", "sort", "sinterstore", "sunionstore",
			"sdiffstore", "zinterstore", "zunionstore", "zdiffstore", "zrangestore", "geosearchstore":
			f.OtherwiseFreed += succeededCalls(value)
		case "del", "unlink", "migrate", "script|flush", "function|flush":
			f.OtherwiseFreed += numberField(value, "calls") + numberField(value, "usec")*maxFreedPerMicrosecond
		case "cluster|syncslots", "trimslots":
			f.Migrations += numberField(value, "calls")
		default:
			if strings.HasPrefix(value, "keys=") {
				f.Keys[name] = numberField(value, "keys")
			}
		}
	}
	for _, at := range []int{infoKeyspace, infoMemory, infoStats, infoCommands} {
		section, _ := replies[at].Text()
		EachInfoLine(section, parse)
	}
	return f
}

func succeededCalls(stats string) int64 {
	return numberField(stats, "calls") - numberField(stats, "failed_calls")
}

// numberField returns one number of a list such as "calls=1,usec=5".
func numberField(list, name string) (n int64) {
	eachField(list, func(key, value string) {
		if key == name {
			n = number(value)
		}
	})
	return n
}
