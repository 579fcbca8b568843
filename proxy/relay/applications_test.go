package relay_test

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// closeInDoubt starts a new relay with in_doubt = "close".
func (r *rig) closeInDoubt() {
	r.Relay = proxytest.Run(r.t, relay.Options{Watcher: r, CloseInDoubt: true})
	r.routeTo(r.master, relay.Open)
}

// useProxyUser makes the relay log in as the proxy user, without the group password.
func (r *rig) useProxyUser(topology fleet.Topology, servers ...proxytest.Server) {
	user, password := fleet.ForProxy.Login(proxytest.Password)
	command := []any{"ACL", "SETUSER", user}
	for _, rule := range redis.NewUser(user, []string{password}, redis.Permissions(fleet.ForProxy, fleet.InstanceGoal{Kind: fleet.KindRedis, Topology: topology})).Rules {
		command = append(command, rule)
	}
	for _, s := range servers {
		s.Do(command...)
	}
	r.route.Password, r.route.ProxyPassword = "", password
	r.SetRoute(r.route)
}

// TestCrashClosesClientsInDoubt checks that earlier replies are delivered before the close, and
// that no command after the lost one is sent.
func TestCrashClosesClientsInDoubt(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	r.closeInDoubt()
	sent, multi, idle, reader := r.client(), r.client(), r.client(), r.client()
	reader.Send("XREAD BLOCK 0 STREAMS x 0")
	r.awaitBlocked(r.master, 1)
	r.master.Do("CLIENT", "PAUSE", 20000, "WRITE")
	sent.Send("ECHO certain", "INCR n", "BLPOP l 0", "INCR n")
	sent.Gets("certain")
	multi.Send("MULTI", "INCR n", "EXEC")
	r.awaitBlocked(r.master, 2)
	r.catchUp()
	multi.Waits()
	r.master.Stop(syscall.SIGKILL)
	sent.Gets("closed")
	multi.Gets("closed")

	r.replica.Do("REPLICAOF", "NO", "ONE")
	r.routeTo(r.replica, relay.Open)
	idle.Want("GET n", "nil")
	idle.Want("XADD x 1-1 f v", "1-1")
	reader.Gets("[[x [[1-1 [f v]]]]]")
	if stats := r.Stats(); stats.InDoubt != 2 {
		t.Errorf("%+v", stats)
	}
}

func TestLongOutageClosesClients(t *testing.T) {
	t.Parallel()
	const wait = 300 * time.Millisecond
	r := newRig(t, relay.Limits{})
	outage := func(command string) {
		c := r.client()
		r.SetWait(wait)
		defer r.SetWait(waittest.Limit)
		r.routeTo(r.master, relay.Closed)
		c.Want(command, "closed")
	}
	outage("BRPOP l 0")
	r.closeInDoubt()
	outage("INCR n")

	r.routeTo(r.master, relay.Open)
	named := r.addUser("app")
	r.SetWait(wait)
	r.route.Why = "the proxy has no key"
	r.SetLockout(relay.Lockout{Why: r.route.Why, Permanent: true})
	r.routeTo(r.master, relay.Closed)
	if got := named.Do("INCR n"); !strings.Contains(got, r.route.Why) {
		t.Errorf("a user whom the proxy cannot serve got %s", got)
	}
}

// TestReloadCancelsBlockedCommands checks that a reload unblocks commands on TLS links, because
// closing the link could lose an element.
func TestReloadCancelsBlockedCommands(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, relay.Limits{})
	r.useProxyUser(fleet.Sentinel, r.master)
	plain, secured := r.addUser("app", "-client"), proxytest.Connect(t, r.Writes).Secure(r.group.ClientConfig())
	secured.Want("AUTH app pw", "+OK")
	plain.Send("BRPOP l 0", "ECHO after")
	secured.Send("BRPOP l 0")
	r.awaitBlocked(r.master, 2)
	r.replace(redistest.Timeout, func() { r.master.Do("LPUSH", "l", "a", "b") })
	secured.Gets("closed")
	plain.Gets("[l a]", "after")
	if n, left := calls(r.master, "client|unblock"), r.master.Do("LLEN", "l"); n != 2 || left != int64(1) {
		t.Errorf("%d commands were cancelled, and %v elements are left", n, left)
	}

	r.master.Do("ACL", "SETUSER", string(fleet.ForProxy), "-client|unblock") // the command cannot be cancelled
	plain.Send("BRPOP empty 0")
	r.awaitBlocked(r.master, 1)
	r.replace(redistest.Timeout, func() {})
	plain.Gets("closed")
}

// TestWaitAsNamedUser checks that WAIT needs neither the group password nor extra permissions.
func TestWaitAsNamedUser(t *testing.T) {
	t.Parallel()
	t.Run("sentinel", func(t *testing.T) {
		t.Parallel()
		r := newPair(t)
		r.useProxyUser(fleet.Sentinel, r.master)
		writer, other := r.addUser("app", "resetchannels", "-@pubsub"), r.addUser("app")
		r.replica.Do("CLIENT", "PAUSE", 20000, "WRITE")
		writer.Want("SET a 1", "+OK")
		writer.Want("WAIT 1 100", ":0")
		r.replica.Do("CLIENT", "UNPAUSE")
		other.Want("SET a 2", "+OK")
		other.Want("WAIT 1 9000", ":1")
		writer.Want("GET a", "2")
		other.Want("ACL WHOAMI", "app")
		other.Want("ACL LOG", "[]")
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		r, servers := newCluster(t)
		r.useProxyUser(fleet.Cluster, servers...)
		for _, s := range servers {
			s.Do("ACL", "SETUSER", "app", "on", ">pw", "~a", "+set", "+wait")
		}
		c := proxytest.Connect(t, r.Writes)
		c.Send("AUTH app pw", "SET a 1", "WAIT 0 0")
		c.Gets("+OK", "+OK", ":0")
		if n := calls(servers[2], "del"); n != 1 {
			t.Errorf("the marker was written %d times", n)
		}
		servers[2].Do("ACL", "SETUSER", "app", "+@transaction")
		servers[0].Do("ACL", "SETUSER", "app", "+@transaction")
		watcher := proxytest.Connect(t, r.Writes)
		watcher.Send("AUTH app pw", "SET a 1", "WATCH a", "WAIT 0 0")
		watcher.Gets("+OK", "+OK", "+OK", ":0")
		c.Want("SET a 2", "+OK")
		watcher.Send("MULTI", "SET a 3", "EXEC")
		watcher.Gets("+OK", "+QUEUED", "nil")
	})
}

// TestRefusedProxyLoginKeepsClients checks that a client's login depends only on its own password.
func TestRefusedProxyLoginKeepsClients(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	waiter, other := r.addUser("app"), r.addUser("app")
	waiter.Want("SET a 1", "+OK")
	r.master.Do("CONFIG", "SET", "requirepass", "new")
	waiter.Send("WAIT 0 0")
	waittest.For(t, waittest.Limit, "the watcher is notified", func() bool { return r.refusals.Load() > 0 })
	other.Want("GET a", "1")
}

func TestNamedUserStaysLoggedInAfterRotation(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	early, blocked := r.addUser("app"), r.addUser("app")
	blocked.Send("BLPOP l 0")
	r.awaitBlocked(r.master, 1)
	onBoth := func(rule string) {
		r.master.Do("ACL", "SETUSER", "app", rule)
		r.replica.Do("ACL", "SETUSER", "app", rule)
	}
	next, _ := secret.NewPassword("the-next-password")
	_, proxy := fleet.ForProxy.Login(proxytest.Password)
	onBoth(">" + next.Reveal())
	r.SetGroup(fleet.Route{Successors: map[string][]string{"app": {secret.EncryptSuccessor(next, proxy, "pw")}}})
	late := r.addUser("app")
	r.SetGroup(fleet.Route{})
	onBoth("<pw")

	proxytest.Connect(t, r.Writes).Want("AUTH app pw", "-WRONGPASS…")
	early.Want("BLPOP none 0.01", "nil")
	r.failOver(func() {})
	late.Want("RPUSH l a", ":1")
	blocked.Gets("[l a]")

	early.Want("CLIENT KILL USER app", ":2")
	late.Gets("closed")
	blocked.Gets("closed")
}

// TestOneLargeReplyFailsOnlyItsClient exceeds the server's client-output-buffer-limit through both
// the write port and the read port.
func TestOneLargeReplyFailsOnlyItsClient(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	r.closeInDoubt()
	r.master.Do("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
	r.master.Do("SETRANGE", "large", 20<<20, "x")
	r.SetGroup(fleet.Route{LimitsClients: true})
	large, small := r.client(), r.client()
	r.master.Do("CLIENT", "PAUSE", 20000, "WRITE")
	large.Send("INCR n", "GET large")
	r.awaitBlocked(r.master, 1)
	small.Send("INCR m")
	r.awaitBlocked(r.master, 2)
	r.master.Do("CLIENT", "UNPAUSE")
	small.Gets(":1")
	proxytest.LogIn(t, r.Reads).Want("GET large", "closed")
	if n := calls(r.master, "get"); n > 4 {
		t.Errorf("the large value was read %d times", n)
	}
}

// iterate runs a cursor command to its end and returns the distinct elements. midway is called after the third page.
func iterate(t *testing.T, c *proxytest.Client, command string, midway func()) map[string]bool {
	t.Helper()
	seen := map[string]bool{}
	for cursor, page := "0", 0; page == 0 || cursor != "0"; page++ {
		if page == 3 {
			midway()
		}
		words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(c.Do(command + " " + cursor + " COUNT 100")))
		if n, err := strconv.ParseUint(words[0], 10, 64); err != nil || n >= 1<<53 || page > 200 {
			t.Fatalf("%s: page %d has the cursor %s", command, page, words[0])
		}
		cursor = words[0]
		for _, word := range words[1:] {
			seen[word] = true
		}
	}
	return seen
}

func TestScanMissesNothingAcrossSwitchover(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c := r.client()
	c.Want(`EVAL "for i = 1, 1000 do local k = 'k'..i; redis.call('set', k, 1); redis.call('sadd', 's', k); `+
		`redis.call('hset', 'h', k, k); redis.call('zadd', 'z', 1, k) end" 0`, "nil")
	for command, want := range map[string]int{"SCAN": 1003, "SSCAN s": 1000, "HSCAN h": 1000, "ZSCAN z": 1001} {
		if n := len(iterate(t, c, command, func() { r.failOver(func() {}) })); n != want {
			t.Errorf("%s found %d of %d", command, n, want)
		}
	}

	pages := func(midway func()) int {
		before := calls(r.master, "scan")
		iterate(t, c, "SCAN", midway)
		return calls(r.master, "scan") - before
	}
	undisturbed := pages(func() {})
	if n := pages(func() { r.replace(redistest.Timeout, func() {}) }); n != undisturbed {
		t.Errorf("across a reload it took %d pages, not %d", n, undisturbed)
	}
	restart := func() {
		r.route.RunIDs = map[fleet.Addr]string{r.master.Addr: "restarted"}
		r.routeTo(r.master, relay.Open)
	}
	if n := pages(restart); n != undisturbed+4 {
		t.Errorf("across a restart of the server it took %d pages, not %d", n, undisturbed+4)
	}
}

func TestClusterScanRestartsWhenSlotsMove(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	c := r.client()
	for i := range 900 {
		c.Want(fmt.Sprint("SET k", i, " 1"), "+OK")
	}
	reorder := func() { // as a new shard with the first slots does
		r.route.Shards = append([]relay.Shard{r.route.Shards[2]}, r.route.Shards[:2]...)
		r.SetRoute(r.route)
	}
	if n := len(iterate(t, c, "SCAN", reorder)); n != 900 {
		t.Errorf("SCAN found %d of 900 keys", n)
	}
}
