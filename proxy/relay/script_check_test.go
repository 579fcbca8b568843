package relay_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/proxy/proxytest"
)

const (
	listKeys = "return #redis.call('keys', ARGV[1] or KEYS[1])"
	oneShard = "-ERR redfleet proxy: this script calls KEYS, which would cover only one shard…"
)

//suite:engines
func TestClusterRefusesScriptThatSeesOneShard(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c, eval := r.client(), fmt.Sprintf("EVAL %q", listKeys)
	c.Want("MSET a 1 b 2 c 3", "+OK")
	for _, step := range [][]string{
		{eval + " 0 *", oneShard}, {eval + " 1 page:*", oneShard}, {eval + " 1 a *", oneShard},
		{eval + " 1 {a} *", ":1"}, {eval + " 1 {a}*", ":0"}, {eval + " 1 a {a}*", ":0"}, {eval + " 1 {}a *", oneShard},
		{"EVALSHA_RO " + hashOf(listKeys) + " 0 *", oneShard}, {"EVALSHA " + hashOf(listKeys) + " 1 c *", oneShard},
		{"EVALSHA " + hashOf(listKeys) + " 1 {c} *", ":1"},
		{`EVAL "return redis.call(unpack(ARGV))" 0 keys *`, oneShard},
		{`EVAL "return redis.call(unpack(ARGV))" 0 echo a`, "a"},
		{`EVAL "return redis.call(ARGV[1], KEYS[1], ARGV[2])" 1 job set scan`, "+OK"},
		{"MULTI", "+OK"}, {"DEL a", "+QUEUED"}, {eval + " 0 *", oneShard}, {"EXEC", "-EXECABORT…"}, {"GET a", "1"},
		{"EVALSHA none 0", "-NOSCRIPT…"}, {"EVAL", "-ERR wrong number…"},
	} {
		c.Want(step[0], step[1])
	}

	const loadedElsewhere = "return 'unseen'"
	for _, s := range servers {
		s.Do("SCRIPT", "LOAD", loadedElsewhere)
	}
	sha := hashOf(loadedElsewhere)
	c.Send("EVALSHA "+sha+" 1 a", "EVALSHA "+sha+" 0", "SCRIPT EXISTS "+sha, fmt.Sprintf("SCRIPT LOAD %q", loadedElsewhere),
		"SCRIPT EXISTS "+sha, "EVALSHA "+sha+" 0")
	c.Gets("unseen", "-NOSCRIPT…", "[:0]", sha, "[:1]", "unseen")

	c.Want("EVALSHA "+strings.Repeat("0", len(sha))+" 0", "-NOSCRIPT…")
	r.client().Want("SCRIPT EXISTS "+sha+" none", "[:1 :0]")
}

//suite:engines
func TestClusterRefusesFunctionThatSeesOneShard(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	load := func(body string) {
		for _, s := range servers {
			s.Do("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('other', function() return 7 end)\n"+
				"redis.register_function('count', function(KEYS, ARGV) "+body+" end)")
		}
	}
	for _, protocol := range []string{"2", "3"} {
		c := r.client()
		c.Do("HELLO " + protocol)
		load("return 1")
		c.Want("FCALL count 0", ":1")
		load(listKeys)
		c.Send("FCALL COUNT 0 *", "FCALL count 1 {a} x*", "FCALL other 0", "FCALL none 0", "MULTI", "FCALL other 0", "EXEC",
			"MULTI", "FCALL count 0 *", "EXEC")
		c.Gets(oneShard, ":0", ":7", "-ERR Function not found", "+OK", "+QUEUED", "[:7]", "+OK", oneShard, "-EXECABORT…")
	}
	for _, s := range servers {
		s.Do("ACL", "SETUSER", "caller", "on", ">pw", "~*", "+fcall")
	}
	c := proxytest.Connect(t, r.Writes)
	c.Send("AUTH caller pw", "FCALL other 0", "FCALL other 1 a")
	c.Gets("+OK", "-NOPERM redfleet proxy: on a cluster, a function without keys…", ":7")
}

func TestClusterChecksFunctionWithKeys(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	c := r.client()
	load := func(body string) {
		t.Helper()
		library := "#!lua name=lib\nredis.register_function('count', function(KEYS, ARGV) " + body + " end)"
		c.Want(fmt.Sprintf("FUNCTION LOAD REPLACE %q", library), "lib")
	}
	c.Want("FCALL count 1 a *", "-ERR Function not found")
	load(listKeys)
	c.Send("FCALL count 1 a *", "MULTI", "FCALL count 1 a *", "EXEC")
	c.Gets(oneShard, "+OK", oneShard, "-EXECABORT…")

	load("return 1")
	for _, s := range servers {
		s.Do("CONFIG", "RESETSTAT")
	}
	for range 20 {
		c.Want("FCALL count 1 a *", ":1")
	}
	var lists []string
	for _, s := range servers {
		lists = append(lists, regexp.MustCompile(`function\|list:calls=\d+`).FindAllString(fmt.Sprint(s.Do("INFO", "commandstats")), -1)...)
	}
	if got := strings.Join(lists, " "); got != "function|list:calls=1" && got != "function|list:calls=2" { // on a stalled host
		t.Errorf("20 calls caused %s", got)
	}
}
