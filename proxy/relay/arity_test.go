package relay_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestClusterArityMatchesEngine sends each command that the proxy handles itself with every small number of arguments.
// It fails once an engine's table has a number that the proxy does not support.
//
//suite:engines
func TestClusterArityMatchesEngine(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	for _, name := range strings.Fields("auth hello select reset monitor multi exec discard watch unwatch wait " +
		"subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe scan hscan sscan zscan publish spublish " +
		"readonly readwrite asking cluster|slots cluster|shards cluster|nodes cluster|myid " +
		"client|setname client|getname client|reply client|id") {
		words := strings.Split(name, "|")
		for ; len(words) <= 5; words = append(words, "0") {
			c := r.client()
			reply, takes := c.Do(strings.Join(words, " ")), r.route.Commands[name].Takes(len(words))
			if strings.Contains(reply, "wrong number of arguments") == takes || strings.Contains(reply, "not supported") {
				t.Errorf("%q: %s, but its arity is %d", words, reply, r.route.Commands[name].Arity)
			}
			c.Close()
		}
	}
}

// TestClusterPassesOnConditionsOfExec gives the relay the table of a newer engine. The servers still reject each EXEC with
// arguments, and their counts show where it went.
func TestClusterPassesOnConditionsOfExec(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	r.route.Commands = maps.Clone(r.route.Commands)
	r.route.Commands["exec"], r.route.Commands["multi"] = redis.Command{Arity: -1}, redis.Command{Arity: -1}
	r.SetRoute(r.route)
	c := r.client()
	c.Want("MULTI NEW", "-ERR redfleet proxy: MULTI with these arguments is not supported…")
	c.Want("EXEC NX a", "-ERR EXEC without MULTI")
	for _, step := range [][]string{
		{"INCR a", "EXEC IFEQ {a}x b NX {a}y", "-EXECABORT…"},
		{"PING", "EXEC XX c", "-EXECABORT…"},
		{"INCR a", "EXEC IFNE a 1 XX b", "-CROSSSLOT…"},
	} {
		c.Send("MULTI", step[0], step[1])
		c.Gets("+OK", "+QUEUED", step[2])
	}
	for i, want := range []bool{false, true, true} {
		if got := rejectedOnce(servers[i], "exec"); got != want {
			t.Errorf("master %d received an EXEC with conditions: %t, want %t", i, got, want)
		}
	}
	c.Want("GET a", "nil")
}

func rejectedOnce(s proxytest.Server, command string) bool {
	_, rest, _ := strings.Cut(fmt.Sprint(s.Do("INFO", "commandstats")), "cmdstat_"+command+":")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Contains(line, "rejected_calls=1,")
}
