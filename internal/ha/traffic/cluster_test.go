package traffic

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
)

// parseCommands reads commands that are written as client, database, name and keys, then optionally | and arguments.
func parseCommands(list string) (commands []Command) {
	for text := range strings.SplitSeq(list, ", ") {
		text, args, _ := strings.Cut(text, "|")
		words := strings.Fields(text)
		db, _ := strconv.Atoi(words[1])
		commands = append(commands, Command{Client: words[0], DB: db, Name: words[2], Keys: words[3:],
			Args: strings.Fields(args), AllShards: words[2] == "KEYS"})
	}
	return commands
}

func show(found Misfits) string {
	var lines []string
	for _, m := range found {
		lines = append(lines, fmt.Sprintf("%s %d: %s %v", m.Effect, m.Count, m.What, m.Keys))
	}
	return strings.Join(lines, "; ")
}

func TestMisfits(t *testing.T) {
	modern := Cluster{LastDB: 3, SortsByPattern: true}
	for name, c := range map[string]struct {
		cluster        Cluster
		commands, want string
	}{
		"one slot":              {commands: "c 0 RENAME {a}1 {a}2, c 0 GET b, c 0 MULTI, c 0 INCR a, d 0 INCR b, c 0 EXEC"},
		"several slots":         {commands: "c 0 RENAME a b, c 0 RENAME c d", want: "refused 2: RENAME with keys in several slots [a b]"},
		"split by a proxy":      {commands: "c 0 MSET a b", want: "split 1: MSET with keys in several slots [a b]"},
		"MSETEX":                {commands: "c 0 MSETEX a b | 2 a nx b xx EX 5", want: "split 1: MSETEX with keys in several slots [a b]"},
		"MSETEX NX":             {commands: "c 0 MSETEX a b | 2 a 1 b 2 nx", want: "refused 1: MSETEX with keys in several slots [a b]"},
		"sharded channels":      {commands: "c 0 SSUBSCRIBE | a b", want: "refused 1: SSUBSCRIBE with channels in several slots [a b]"},
		"another database":      {commands: "c 3 GET a, c 0 MOVE a | a 3, c 0 COPY a | a a db 3, c 0 SELECT | 3", want: "refused 4: commands in database 3 []"},
		"a database it has":     {modern, "c 3 GET a, c 0 MOVE a | a 3, c 0 SELECT | 0", ""},
		"SWAPDB":                {modern, "c 0 SWAPDB | 0 1", "refused 1: SWAPDB []"},
		"redirected tracking":   {commands: "c 0 CLIENT | tracking on redirect 5, c 0 CLIENT | setname redirect", want: "refused 1: CLIENT TRACKING with REDIRECT []"},
		"SORT BY":               {modern, "c 0 SORT ids | ids by w:*", "refused 1: SORT with BY [w:*]"},
		"SORT without patterns": {commands: "c 0 SORT by | by LIMIT 0 5 BY nosort ALPHA"},
		"SORT in one slot":      {modern, "c 0 SORT {a}ids | {a}ids BY {a}w:* GET # GET {a}*", ""},
		"SORT on Redis 7.2":     {commands: "c 0 SORT_RO {a}ids | {a}ids GET {a}*", want: "refused 1: SORT_RO with GET [{a}*]"},
		"undeclared key":        {commands: "c 0 EVALSHA a, lua 0 GET a, lua 0 SET b", want: "refused 1: EVALSHA with keys in several slots [a b]"},
		"undeclared, same slot": {commands: "c 0 EVALSHA {a}1, lua 0 SET {a}2"},
		"no declared key":       {commands: "c 0 EVAL, lua 0 GET a, lua 0 GET b", want: "refused 1: EVAL of a script that uses keys but declares none [a]"},
		"script without keys":   {commands: "c 0 EVAL, lua 0 TIME"},
		"script on one shard":   {commands: "c 0 FCALL a, lua 0 KEYS", want: "one-shard 1: FCALL of a script that calls KEYS []"},
		"two scripts":           {commands: "c 0 EVAL a, lua 0 GET a, c 0 EVAL b, lua 0 GET b"},
		"transaction":           {commands: "c 0 MULTI, c 0 INCR a, c 0 INCR b, c 0 EXEC", want: "refused 1: transactions with keys in several slots [a b]"},
		"KEYS in a transaction": {commands: "c 0 KEYS, c 0 MULTI, c 0 KEYS, c 0 EXEC", want: "refused 1: KEYS in a transaction []"},
		"watched key":           {commands: "c 0 WATCH a, c 0 MULTI, c 0 INCR b, c 0 EXEC", want: "refused 1: transactions with keys in several slots [a b]"},
		"two watched keys":      {commands: "c 0 WATCH a, c 0 WATCH b, c 0 UNWATCH", want: "refused 1: WATCH with keys in several slots [a b]"},
		"two transactions":      {commands: "c 0 MULTI, c 0 INCR a, c 0 EXEC, c 0 MULTI, c 0 INCR b, c 0 EXEC"},
		"sample begins in Lua":  {commands: "lua 0 GET a, lua 0 GET b"},
		"a read during a WATCH": {commands: "c 0 WATCH a, c 0 GET b, c 0 MULTI, c 0 INCR a, c 0 EXEC"},
	} {
		var found Misfits
		if c.cluster.Check(parseCommands(c.commands), &found); show(found) != c.want {
			t.Errorf("%s: got %s, want %s", name, show(found), c.want)
		}
	}
}

func TestOpenMisfits(t *testing.T) {
	var held Misfits
	Cluster{}.Check(parseCommands("c 1 SELECT, d 5 SELECT"), &held)
	samples := Samples{
		Proxies: map[string]ProxySample{"old": {}, "p1": {Sessions: &Sessions{Count: 2, Misfits: held}}},
		Servers: []ServerSample{{Connections: []Connection{{State: State{DB: 5}}, {State: State{DB: 6}}}}},
	}
	found, connections, outdated := samples.OpenMisfits(Cluster{LastDB: 1})
	want := "refused 1: commands in database 5 []; refused 1: commands in database 6 []"
	if show(found) != want || connections != 2 || fmt.Sprint(outdated) != "[old]" {
		t.Errorf("%s; %d connections; outdated: %v", show(found), connections, outdated)
	}
}

func TestCallsOmitReplication(t *testing.T) {
	calls := Samples{Servers: []ServerSample{
		{Master: true, Total: Costs{"rename": {Calls: 2}, "move": {}}, Connections: []Connection{{State: State{Blocked: "blpop"}}}},
		{Total: Costs{"rename": {Calls: 2}, "select": {Calls: 1}, "exec": {Calls: 1}, "sinter": {Calls: 3}}},
	}}.Calls()
	if !maps.Equal(calls, map[string]int{"rename": 2, "sinter": 3, "blpop": 1}) {
		t.Error(calls)
	}
}
