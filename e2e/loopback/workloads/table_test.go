//go:build long

package workloads

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// syntax describes a command or subcommand, as the engine's command table does.
type syntax struct {
	// name is in lower case, such as "xgroup create".
	name, group    string
	arguments      []argument
	writes, blocks bool
}

type argument struct {
	name, kind, token                string
	optional, multiple, repeatsToken bool
	// parts are the alternatives of a "oneof", or the sequence of a "block".
	parts []argument
}

// readTable returns the commands that an application may send, sorted by name.
func readTable(t *testing.T, c *conn) (table []syntax) {
	t.Helper()
	docs := fields(c.do(t, "COMMAND", "DOCS"))
	for _, doc := range slices.Collect(maps.Values(docs)) {
		maps.Copy(docs, fields(fields(doc)["subcommands"]))
	}
	for _, name := range slices.Sorted(maps.Keys(docs)) {
		doc, flags := fields(docs[name]), list(list(list(c.do(t, "COMMAND", "INFO", name))[0])[2])
		s := syntax{name: strings.ToLower(strings.ReplaceAll(name, "|", " ")), group: text(doc["group"]),
			arguments: readArguments(doc["arguments"]), writes: slices.Contains(flags, "write"),
			blocks: slices.Contains(flags, "blocking")}
		if doc["subcommands"] == nil && !slices.Contains(flags, "admin") && !leftOut(s) {
			table = append(table, s)
		}
	}
	return table
}

func readArguments(reply any) (arguments []argument) {
	for _, item := range list(reply) {
		doc := fields(item)
		flags := list(doc["flags"])
		arguments = append(arguments, argument{name: text(doc["name"]), kind: text(doc["type"]), token: text(doc["token"]),
			optional: slices.Contains(flags, "optional"), multiple: slices.Contains(flags, "multiple"),
			repeatsToken: slices.Contains(flags, "multiple_token"), parts: readArguments(doc["arguments"])})
	}
	return arguments
}

func text(reply any) string {
	s, _ := reply.(string)
	return s
}

// leftOut reports whether a command administers a server, takes an address, or changes how its connection replies.
// The generator adds transactions itself.
func leftOut(s syntax) bool {
	return slices.Contains([]string{"server", "cluster", "sentinel", "connection", "transactions"}, s.group) ||
		slices.Contains([]string{"script debug", "script kill", "function kill", "wait", "waitaof"}, s.name) ||
		strings.HasSuffix(s.name, "subscribe") || takesAddress(s.arguments)
}

func takesAddress(arguments []argument) bool {
	return slices.ContainsFunc(arguments, func(a argument) bool {
		return slices.Contains([]string{"host", "ip", "port", "addr"}, a.name) || takesAddress(a.parts)
	})
}

func TestTableHasOnlyApplicationCommandsLong(t *testing.T) {
	t.Parallel()
	for _, e := range engines {
		var names []string
		for _, s := range readTable(t, startServer(t, e).connect(t)) {
			names = append(names, s.name)
		}
		for _, name := range []string{"migrate", "replicaof", "failover", "config set", "debug", "shutdown", "module load",
			"cluster meet", "client kill", "acl setuser", "pfdebug", "flushall"} {
			if slices.Contains(names, name) {
				t.Errorf("%s: the generator would send %s", e, name)
			}
		}
		for _, name := range []string{"set", "blpop", "xgroup create", "function flush", "eval", "restore", "publish"} {
			if !slices.Contains(names, name) {
				t.Errorf("%s: the generator would not send %s", e, name)
			}
		}
	}
}
