package tempserver

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// clockFree returns commands that have the effect that the given one had on the master, however much later a replica
// applies them. second is the last timestamp before the command, or 0. Most commands are returned unchanged.
func clockFree(name string, raw []byte, second int64) []byte {
	switch name {
	case "HPERSIST":
		return persistFields(raw, second)
	case "XADD":
		return addOnce(raw)
	case "XIDMPRECORD": // it fails if the replica still has an idempotency ID that the master had expired
		return ignoringFailure(arguments(raw))
	case "SET", "EXPIRE", "PEXPIRE", "RESTORE", "RESTORE-ASKING":
		if second != 0 {
			return absoluteExpiry(name, raw, (second+1)*1000)
		}
	}
	return raw
}

// farFuture is the latest field expiry that Redis accepts, in milliseconds.
const farFuture = "70368744177663"

// persistFields works around Redis ignoring HPERSIST for an expired field even on a replica: it does accept a new expiry
// for such a field, and then HPERSIST works.
func persistFields(raw []byte, second int64) []byte {
	args := arguments(raw) // HPERSIST key FIELDS count field...
	switch {
	case len(args) < 5:
		return raw
	case len(args) == 5 || second == 0:
		return append(resp.Command(slices.Concat([]string{"HPEXPIREAT", args[1], farFuture}, args[2:])...), raw...)
	}
	since := strconv.FormatInt(second*1000, 10)
	return resp.Command(append([]string{"EVAL", persistLiveFields, "1", args[1], since}, args[4:]...)...)
}

// persistLiveFields skips the fields that expired before the time ARGV[1]. A master logs all fields of an HPERSIST, also
// those that had expired and that it deletes only seconds later. It logs the command only if it changed a field, so if
// that leaves none, the timestamp came from a clock that was ahead.
const persistLiveFields = `
local function expire(field, at, condition)
	return redis.call('HPEXPIREAT', KEYS[1], at, condition, 'FIELDS', 1, field)[1] == 1
end
local function persist(field)
	return expire(field, '` + farFuture + `', 'XX') and redis.call('HPERSIST', KEYS[1], 'FIELDS', 1, field)
end
local changed = false
for i = 2, #ARGV do
	if expire(ARGV[i], ARGV[1], 'GT') then
		expire(ARGV[i], ARGV[1] - 1, 'LT')
	elseif persist(ARGV[i]) then
		changed = true
	end
end
if not changed then
	for i = 2, #ARGV do persist(ARGV[i]) end
end`

// maxScriptArgs is a little less than Lua can unpack.
const maxScriptArgs = 7900

func ignoringFailure(args []string) []byte {
	return resp.Command(append([]string{"EVAL", "redis.pcall(unpack(ARGV))", "0"}, args...)...)
}

// addOnce repeats the master's decision on an idempotent XADD. A replica would decide again, from the idempotency IDs
// that it remembers now. The master logs the entry's ID if it added one, and leaves the "*" if it found a duplicate.
func addOnce(raw []byte) []byte {
	args := arguments(raw)
	option, length, id := idempotence(args)
	switch {
	case length == 0:
		return raw
	case strings.HasSuffix(args[id], "*"):
		return nil
	}
	plain := slices.Delete(args, option, option+length)
	if len(plain) > maxScriptArgs {
		return resp.Command(plain...)
	}
	// The original goes first, so that the stream still recognizes a retry after the restore. If it adds the entry, the
	// plain command fails because its ID is taken.
	return slices.Concat(raw, ignoringFailure(plain))
}

// idempotence finds the IDMP or IDMPAUTO option and the entry's ID in the arguments of an XADD. length is the number of
// arguments in the option, or 0 if there is none.
func idempotence(args []string) (option, length, id int) {
	for id = 2; id < len(args); id++ {
		switch strings.ToUpper(args[id]) {
		case "IDMP":
			option, length, id = id, 3, id+2
		case "IDMPAUTO":
			option, length, id = id, 2, id+1
		case "MAXLEN", "MINID", "LIMIT":
			if id++; id < len(args) && (args[id] == "=" || args[id] == "~") {
				id++
			}
		case "NOMKSTREAM", "KEEPREF", "DELREF", "ACKED":
		default:
			return option, length, id
		}
	}
	return 0, 0, 0
}

// absoluteExpiry converts a TTL to a deadline from now, in Unix milliseconds. Only Redis 6
// replicates relative expiries.
func absoluteExpiry(name string, raw []byte, now int64) []byte {
	if name == "SET" && !bytes.Contains(raw[max(0, len(raw)-40):], []byte("\r\nPX\r\n")) {
		return raw // without copying the value
	}
	args := arguments(raw)
	ttl, unit := 2, int64(1)
	switch {
	case name == "SET" && len(args) == 5 && args[3] == "PX":
		ttl, args[3] = 4, "PXAT"
	case name == "SET" || len(args) < 3:
		return raw
	case name == "EXPIRE":
		unit, args[0] = 1000, "PEXPIREAT"
	case name == "PEXPIRE":
		args[0] = "PEXPIREAT"
	case slices.ContainsFunc(args[3:], func(arg string) bool { return strings.EqualFold(arg, "ABSTTL") }):
		return raw
	default:
		args = append(args, "ABSTTL")
	}
	n, _ := strconv.ParseInt(args[ttl], 10, 64)
	if n <= 0 {
		return raw
	}
	args[ttl] = strconv.FormatInt(now+n*unit, 10)
	return resp.Command(args...)
}

// arguments splits a command that commandReader has copied, and therefore checked.
func arguments(raw []byte) (args []string) {
	var few [16][]byte // saves an allocation for most commands
	for _, arg := range resp.Args(few[:0], raw, -1) {
		args = append(args, string(arg))
	}
	return args
}
