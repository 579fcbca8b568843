package traffic

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

func TestMisfits(t *testing.T) {
	// Each command is written as client, database, name and keys.
	for name, c := range map[string]struct{ commands, want string }{
		"one slot":              {"c 0 RENAME {a}1 {a}2, c 0 GET b, c 0 MULTI, c 0 INCR a, d 0 INCR b, c 0 EXEC", "[]"},
		"several slots":         {"c 0 RENAME a b, c 0 RENAME c d", "[{RENAME with keys in several slots false 2 [a b]}]"},
		"split by a proxy":      {"c 0 MSET a b", "[{MSET with keys in several slots true 1 [a b]}]"},
		"another database":      {"c 3 GET a, c 0 MOVE a", "[{commands in database 3 false 1 []} {MOVE false 1 []}]"},
		"undeclared key":        {"c 0 EVALSHA a, lua 0 GET a, lua 0 SET b", "[{EVALSHA with keys in several slots false 1 [a b]}]"},
		"two scripts":           {"c 0 EVAL a, lua 0 GET a, c 0 EVAL b, lua 0 GET b", "[]"},
		"transaction":           {"c 0 MULTI, c 0 INCR a, c 0 INCR b, c 0 EXEC", "[{transactions with keys in several slots false 1 [a b]}]"},
		"watched key":           {"c 0 WATCH a, c 0 MULTI, c 0 INCR b, c 0 EXEC", "[{transactions with keys in several slots false 1 [a b]}]"},
		"two transactions":      {"c 0 MULTI, c 0 INCR a, c 0 EXEC, c 0 MULTI, c 0 INCR b, c 0 EXEC", "[]"},
		"sample begins in Lua":  {"lua 0 GET a, lua 0 GET b", "[]"},
		"a read during a WATCH": {"c 0 WATCH a, c 0 GET b, c 0 MULTI, c 0 INCR a, c 0 EXEC", "[]"},
	} {
		var commands []Command
		for text := range strings.SplitSeq(c.commands, ", ") {
			words := strings.Fields(text)
			db, _ := strconv.Atoi(words[1])
			commands = append(commands, Command{words[0], db, words[2], words[3:]})
		}
		if got := fmt.Sprint(Misfits([][]Command{commands}, 1)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
