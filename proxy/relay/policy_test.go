package relay_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// replicatedCluster has three masters, and as its fourth server a replica of the third.
type replicatedCluster struct {
	*rig
	servers []proxytest.Server
}

func TestCommandPolicies(t *testing.T) {
	t.Parallel()
	testCommandPolicies(t)
}

func testCommandPolicies(t *testing.T) {
	t.Helper()
	r, servers := newCluster(t)
	servers = append(servers, proxytest.ClusterReplicas(t, servers[2])...)
	r.route.Shards = slices.Clone(r.route.Shards)
	r.route.Shards[2].Replicas = []fleet.Addr{servers[3].Addr}
	r.SetRoute(r.route)
	c := replicatedCluster{r, servers}
	c.walkCommandTable(t)
	for _, protocol := range []string{"2", "3"} {
		c.checkPubSub(t, protocol)
		c.checkReports(t, protocol)
		c.checkClients(t, protocol)
	}
	c.checkScriptKill(t)
	c.checkMonitor(t)
	c.checkNewCommands(t)
	c.checkLostServers(t)
}

func (r replicatedCluster) speaking(protocol string) *proxytest.Client {
	c := r.client()
	c.Want("HELLO "+protocol, "…")
	return c
}

// reached returns each server's call count for a command.
func (r replicatedCluster) reached(name string) (counts []int) {
	for _, s := range r.servers {
		counts = append(counts, calls(s, name))
	}
	return counts
}

// sampleArguments returns the required arguments of commands with a request policy.
func sampleArguments() map[string]string {
	return map[string]string{
		"acl|setuser": "somebody", "acl|deluser": "somebody", "config|set": "maxmemory-samples 6", "keys": "*",
		"commandlog|get": "1 slow", "commandlog|len": "slow", "commandlog|reset": "slow",
		"del": "a b c", "exists": "a b c", "touch": "a b c", "unlink": "a b c", "mget": "a b c",
		"mset": "a 1 b 2 c 3", "msetnx": "a 1 b 2 c 3", "msetex": "3 a 1 b 2 c 3 EX 100",
		"function|delete": "none", "function|load": "invalid", "function|restore": "invalid",
		"latency|graph": "command", "latency|history": "command", "script|exists": "00", "script|load": `"return 1"`,
	}
}

// walkCommandTable sends every command for which the engine reports a request policy. Each must reach the servers
// that the policy names, or be refused.
func (r replicatedCluster) walkCommandTable(t *testing.T) {
	t.Helper()
	exceptions := map[string]string{
		"ping":           "one master answers a health check",
		"client|setname": "the relay names each connection of the client", "client|setinfo": "as SETNAME",
		"wait": "it goes to the masters that the client has written to", "waitaof": "as WAIT",
		"scan": "it visits the shards in turn", "clusterscan": "its cursor is routed like a key",
	}
	refused := []string{"cluster|slot-stats", "hotkeys|get", "hotkeys|reset", "hotkeys|start", "hotkeys|stop",
		"latency|histogram", "msetnx"}
	c, walked := r.client(), 0
	for _, name := range slices.Sorted(maps.Keys(r.route.Commands)) {
		policy := r.route.Commands[name].RequestPolicy
		if policy == "" || exceptions[name] != "" {
			continue
		}
		walked++
		before := r.reached(name)
		reply := c.Do(strings.Replace(name, "|", " ", 1) + " " + sampleArguments()[name])
		wasRefused := strings.HasPrefix(reply, "-ERR redfleet proxy: ") || strings.HasPrefix(reply, "-CROSSSLOT")
		if wasRefused != slices.Contains(refused, name) {
			t.Errorf("%s: %.200s", name, reply)
		}
		for i, after := range r.reached(name) {
			switch isMaster := i < 3; {
			case wasRefused, name == "config|resetstat" && after == 1, !isMaster && policy != "all_nodes":
			case after <= before[i] || name == "info" && after < before[i]+2: // the test uses INFO too
				t.Errorf("%s (%s) has not reached server %d: %.200s", name, policy, i, reply)
			}
		}
	}
	if walked < 35 {
		t.Errorf("only %d commands have a request policy", walked)
	}
	c.Want("FLUSHALL", "+OK")
	for _, step := range [][]string{{"MULTI", "+OK"}, {"INFO server", "+QUEUED"},
		{"CONFIG SET maxmemory-samples 7", "-ERR redfleet proxy…"},
		{"EXEC", "-EXECABORT…"}, {"LASTSAVE", ":…"}, {"ACL LOG RESET", "+OK"}, {"ACL SETUSER somebody", "+OK"}} {
		c.Want(step[0], step[1])
	}
	for _, s := range r.servers {
		if users := fmt.Sprint(s.Do("ACL", "USERS")); !strings.Contains(users, "somebody") {
			t.Errorf("%s has the users %s", s.Addr, users)
		}
	}
}

func (r replicatedCluster) checkPubSub(t *testing.T, protocol string) {
	t.Helper()
	c := r.speaking(protocol)
	writes, reads, direct := r.client(), proxytest.LogIn(t, r.Reads), proxytest.LogIn(t, r.servers[1].Addr.String())
	for _, command := range []string{"SSUBSCRIBE a", "SSUBSCRIBE b", "SSUBSCRIBE c", "SUBSCRIBE news"} {
		writes.Want(command, "[…")
	}
	reads.Want("SSUBSCRIBE a", "[…")
	for _, command := range []string{"SUBSCRIBE news", "SUBSCRIBE jobs",
		"SUBSCRIBE __redfleet__:notice", "PSUBSCRIBE n*"} {
		direct.Want(command, "[…")
	}
	c.Want("PUBSUB SHARDNUMSUB a b none c", "[a :2 b :1 none :0 c :1]")
	c.Want("PUBSUB SHARDCHANNELS", "[a b c]")
	c.Want("PUBSUB NUMSUB news jobs", "[news :2 jobs :1]")
	c.Want("PUBSUB NUMSUB", "[]")
	c.Want("PUBSUB CHANNELS", "[jobs news]")
	c.Want("PUBSUB NUMPAT", ":1")
	for _, subscriber := range []*proxytest.Client{writes, reads, direct} {
		_ = subscriber.Close()
	}
	waittest.For(t, waittest.Limit, "the subscribers are gone", func() bool {
		return c.Do("PUBSUB SHARDCHANNELS")+c.Do("PUBSUB CHANNELS") == "[][]"
	})
}

func (r replicatedCluster) checkReports(t *testing.T, protocol string) {
	t.Helper()
	c := r.speaking(protocol)
	c.Want("MSET a 1 {a}x 2 c 3", "+OK") // the first master has no keyspace line
	c.Want("EXPIRE c 100", ":1")
	c.Want("CONFIG SET maxmemory 1gb", "+OK")
	c.Want("CONFIG SET slowlog-log-slower-than 0", "+OK")
	for command, want := range map[string]string{
		"INFO keyspace":  `^(=\d+ txt:)?# Keyspace\s+db0:keys=3,expires=1,avg_ttl=\d+\S*\s*$`,
		"INFO":           `(?s)redis_version:.*maxmemory:3221225472\s+maxmemory_human:3.00G\s.*db0:keys=3,`,
		"MEMORY STATS":   `keys.count :3 `,
		"MEMORY DOCTOR":  "(?s)# " + r.servers[0].Addr.String() + ".*# " + r.servers[2].Addr.String(),
		"LATENCY DOCTOR": "# " + r.servers[3].Addr.String(),
		"SLOWLOG GET 1":  `^\[\[:\d+ :\d+ :\d+ \[[^\[]*\]\]$`,
		"SLOWLOG GET -1": `(\[CONFIG SET slowlog-log-slower-than 0\].*){4}`,
		"FUNCTION STATS": "running_script",
	} {
		if got := c.Do(command); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s in RESP%s: %.600q", command, protocol, got)
		}
	}
	c.Want("FLUSHALL", "+OK")
}

// checkClients uses a worker that blocks at the third master, while the first answers its CLIENT ID.
func (r replicatedCluster) checkClients(t *testing.T, protocol string) {
	t.Helper()
	c, worker := r.speaking(protocol), r.client()
	c.Want("CLIENT SETNAME caller"+protocol, "+OK")
	worker.Want("CLIENT SETNAME worker"+protocol, "+OK")
	worker.Send("BLPOP a 0")
	r.awaitBlocked(r.servers[2], 1)
	list := c.Do("CLIENT LIST")
	found := regexp.MustCompile(`id=(\d+) addr=\S+ laddr=\S+ fd=\d+ name=worker`+protocol).
		FindAllStringSubmatch(list, -1)
	ids := slices.Sorted(slices.Values(regexp.MustCompile(`\bid=\d+`).FindAllString(list, -1)))
	if len(found) != 1 || strings.Count(list, "name=caller"+protocol) != 1 ||
		len(slices.Compact(slices.Clone(ids))) != len(ids) {
		t.Fatalf("CLIENT LIST: %s", list)
	}
	if got := c.Do("CLIENT LIST ID " + found[0][1]); strings.Count(got, " addr=") != 1 ||
		!strings.Contains(got, found[0][0]) {
		t.Errorf("CLIENT LIST ID: %s", got)
	}
	c.Want("CLIENT UNBLOCK "+found[0][1], ":1")
	worker.Gets("nil")
	ownID := strings.TrimPrefix(worker.Do("CLIENT ID"), ":")
	worker.Send("BLPOP a 0")
	r.awaitBlocked(r.servers[2], 1)
	c.Want("CLIENT UNBLOCK "+ownID, ":1")
	worker.Gets("nil")

	byAddress, byID := proxytest.LogIn(t, r.servers[3].Addr.String()), proxytest.LogIn(t, r.servers[1].Addr.String())
	c.Want("CLIENT KILL "+byAddress.LocalAddr().String(), "+OK")
	c.Want("CLIENT KILL "+byAddress.LocalAddr().String(), "-ERR No such client")
	id := regexp.MustCompile(`id=(\d+) addr=` + byID.LocalAddr().String() + " ").
		FindStringSubmatch(c.Do("CLIENT LIST"))[1]
	c.Want("CLIENT KILL ID "+id, ":1")
	byAddress.Gets("closed")
	byID.Gets("closed")

	c.Want("ACL SETUSER leaked on >secret +@all", "+OK")
	proxied, direct := r.client(), proxytest.LogIn(t, r.servers[1].Addr.String())
	proxied.Want("AUTH leaked secret", "+OK")
	direct.Want("AUTH leaked secret", "+OK")
	c.Want("CLIENT KILL USER leaked", ":…")
	proxied.Gets("closed")
	direct.Gets("closed")
}

func (r replicatedCluster) checkScriptKill(t *testing.T) {
	t.Helper()
	c, looper, observer := r.client(), r.client(), proxytest.LogIn(t, r.servers[1].Addr.String())
	c.Want("CONFIG SET lua-time-limit 10", "+OK")
	c.Want("SCRIPT KILL", "-NOTBUSY…")
	looper.Send(`EVAL "while true do end" 1 c`)
	waittest.For(t, waittest.Limit, "the script runs", func() bool { return strings.HasPrefix(observer.Do("PING"), "-BUSY") })
	c.Want("SCRIPT KILL", "+OK")
	looper.Gets("-ERR…")
}

func (r replicatedCluster) checkMonitor(t *testing.T) {
	t.Helper()
	c, monitor := r.client(), r.client()
	defer monitor.Close()
	monitor.Want("MONITOR", "+OK")
	waittest.For(t, waittest.Limit, "each master is monitored", func() bool { return !slices.Contains(r.reached("monitor")[:3], 0) })
	c.Want("GET a", "nil")
	for got := ""; !strings.HasSuffix(got, `"GET" "a"`); {
		if got = monitor.Next(); got[0] != '+' {
			t.Fatalf("MONITOR: %s", got)
		}
	}
}

// checkNewCommands covers commands that Redis 7.0 lacks.
func (r replicatedCluster) checkNewCommands(t *testing.T) {
	t.Helper()
	c := r.client()
	if _, ok := r.route.Commands["msetex"]; ok {
		c.Want("MSETEX 4 a 1 b 2 {a}x nx c 3 EXAT 4000000000", ":1")
		c.Want("MGET a b {a}x c", "[1 2 nx 3]")
		c.Want("EXPIRETIME b", ":4000000000")
		c.Want("MSETEX 2 d 1 b 2 NX", "-CROSSSLOT…")
		c.Want("MSETEX 9223372036854775807 a 1", "-ERR…")
		c.Want("MSETEX", "-ERR…")
		c.Send("MULTI", "MSETEX 2 d 1 b 2", "EXEC")
		c.Gets("+OK", "…", "-…")
		c.Want("DBSIZE", ":4")
	}
	if _, ok := r.route.Commands["clusterscan"]; !ok {
		return
	}
	var seen []string
	for cursor := ""; cursor != "0"; {
		reply := c.Do("CLUSTERSCAN " + cmp.Or(cursor, "0"))
		words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(reply))
		if cursor, seen = words[0], append(seen, words[1:]...); cursor[0] == '-' {
			t.Fatal(words)
		}
	}
	if slices.Sort(seen); !slices.Equal(seen, []string{"a", "b", "c", "{a}x"}) {
		t.Errorf("CLUSTERSCAN has found %q", seen)
	}
}

// checkLostServers checks that reports omit an offline server, while data commands wait for its shard.
func (r replicatedCluster) checkLostServers(t *testing.T) {
	t.Helper()
	c := r.client()
	r.servers[3].Stop(syscall.SIGKILL)
	c.Send("PUBSUB NUMPAT")
	c.Waits()
	r.route.Shards = slices.Clone(r.route.Shards)
	r.route.Shards[2].Replicas, r.route.Shards[1].Master = nil, fleet.Addr{}
	r.SetRoute(r.route)
	c.Gets(":0")
	c.Want("INFO server", "# Server…")
	c.Send("DBSIZE")
	c.Waits()
}

// TestClusterWithoutCommandTable checks that data and script commands still span all shards if the
// servers refuse COMMAND.
func TestClusterWithoutCommandTable(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	r.route.Commands = map[string]redis.Command{}
	r.SetRoute(r.route)
	c := r.client()
	sha := c.Do(`SCRIPT LOAD "return 1"`)
	r.client().Want("SUBSCRIBE a", "[subscribe a :1]")
	for _, step := range [][]string{{"MSET a 1 b 2 c 3", "+OK"}, {"DBSIZE", ":3"}, {"KEYS *", "[b c a]"},
		{"SCRIPT EXISTS " + sha, "[:1]"}, {"FLUSHALL SYNC", "+OK"}, {"EXISTS a b c", ":0"}, {"PUBLISH a 1", ":1"}} {
		c.Want(step[0], step[1])
	}
}
