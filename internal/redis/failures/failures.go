// Package failures tells a skipped write from a harmless error, among the commands that failed on a replica or while a
// server loaded its AOF.
//
// An engine replicates only what has succeeded, so such a failure normally means that the copy lacks a write. Some
// modules also replicate commands that have returned an error, which then fail on every copy alike.
//
// Neither source of evidence is enough alone. INFO counts every failure, but not by pair of command and error. The log
// names both, but the journal drops lines at a high rate.
package failures

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// sketchIncrement is the only harmless command that can return several errors in one call.
const sketchIncrement = "cms.incrby"

// harmless maps the commands that RedisBloom replicates after an error to the beginning of that error. It omits "problem
// inserting into filter", which can mean that only this server was out of memory.
func harmless() map[string]string {
	const full = "ERR non scaling filter is full"
	return map[string]string{
		"bf.add": full, "bf.madd": full, "bf.insert": full,
		sketchIncrement: "CMS: INCRBY overflow",
		"topk.incrby":   "TopK: increment must be an integer",
	}
}

// Failure is a command that failed, as the engine logged it.
type Failure struct {
	// InAOF is set if the command came from the AOF, and not from a master.
	InAOF bool
	// Harmless is set for a listed pair of command and error.
	Harmless bool

	pid            int
	command, reply string
}

var firstNumber = regexp.MustCompile(`\d+`)

// processOf returns the process ID of a log line, which is its first number in every log format.
func processOf(line string) int {
	pid, _ := strconv.Atoi(firstNumber.FindString(line))
	return pid
}

// errorCode matches the part of an error that has no user data.
var errorCode = regexp.MustCompile("^(?:ERR )?unknown command ['`]([\\w.|-]+)|^[A-Z]{3,}\\b")

// InLog returns the failures in an engine's log, oldest first.
func InLog(log string) (found []Failure) {
	pairs := harmless()
	for line := range strings.Lines(log) {
		head, rest, isError := strings.Cut(line, "== CRITICAL == This ")
		receiver, rest, _ := strings.Cut(rest, ": '")
		const beforeCommand = "' after processing the command '"
		end := strings.LastIndex(rest, beforeCommand)
		// A master's errors to its replicas are logged too, and a dump of the backlog can quote any text.
		if !isError || end < 0 || strings.HasSuffix(receiver, "replica") || strings.Contains(head, "'") {
			continue
		}
		f := Failure{InAOF: strings.HasPrefix(receiver, "server"), reply: strings.TrimPrefix(rest[:end], "-")}
		f.pid = processOf(head)
		f.command, _, _ = strings.Cut(strings.ToLower(rest[end+len(beforeCommand):]), "'")
		for command, reply := range pairs {
			// The log names only EXEC for a command in a transaction, which is also how scripts are replicated.
			f.Harmless = f.Harmless || (f.command == command || f.command == "exec") && strings.HasPrefix(f.reply, reply)
		}
		found = append(found, f)
	}
	return found
}

// OfProcess returns the last n failures of a process.
func OfProcess(all []Failure, pid int, n int64) []Failure {
	own := slices.DeleteFunc(slices.Clone(all), func(f Failure) bool { return f.pid != pid })
	return own[len(own)-int(max(0, min(n, int64(len(own))))):]
}

// Fatal returns the failure at which a replica exited because of propagation-error-behavior, if it did.
func Fatal(log string, pid int) (Failure, bool) {
	last := OfProcess(InLog(log), pid, 1)
	for line := range strings.Lines(log) {
		if strings.Contains(line, "This replica panicked") && processOf(line) == pid && len(last) == 1 {
			return last[0], true
		}
	}
	return Failure{}, false
}

// String names the command and the code of its error, but no argument.
func (f Failure) String() string {
	m := errorCode.FindStringSubmatch(f.reply)
	command := strings.ToUpper(f.command)
	if f.command == "exec" {
		command = "a command in a transaction or script"
	}
	switch {
	case m == nil:
		return command + " failed"
	case m[1] != "":
		return "unknown command '" + m[1] + "'"
	}
	return command + " failed with " + m[0]
}

// Excusable returns how many errors the listed commands have returned, according to the reply to INFO ALL. That includes
// errors to clients, and their other errors.
func Excusable(info string) (n int64) {
	info = strings.ToLower(info)
	count := func(key, field string) int64 {
		_, line, _ := strings.Cut(info, "\n"+key+":")
		line, _, _ = strings.Cut(line, "\r")
		_, value, _ := strings.Cut(line, field+"=")
		value, _, _ = strings.Cut(value, ",")
		number, _ := strconv.ParseInt(value, 10, 64)
		return number
	}
	for command := range harmless() {
		failed := count("cmdstat_"+command, "failed_calls")
		if command == sketchIncrement && failed > 0 {
			failed = max(failed, count("errorstat_cms_", "count"))
		}
		n += failed
	}
	return n
}
