package relay_test

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// addUser creates a user with the password "pw" on the servers, and returns a client that is logged in as it.
func (r *rig) addUser(name string, rules ...any) *proxytest.Client {
	r.t.Helper()
	for _, s := range []proxytest.Server{r.master, r.replica} {
		if s.Proc != nil {
			s.Do(append([]any{"ACL", "SETUSER", name, "on", ">pw", "~*", "+@all"}, rules...)...)
		}
	}
	c := proxytest.Connect(r.t, r.Writes)
	c.Want("AUTH "+name+" pw", "+OK")
	return c
}

func hashOf(body string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(body))) }

// TestScriptsSurviveSwitchover covers each way in which a client sends a script, also across a reload of the proxy.
func TestScriptsSurviveSwitchover(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	inMulti := func(c *proxytest.Client, command, want string) {
		t.Helper()
		c.Send("MULTI", command, "EXEC")
		c.Gets("+OK", "+QUEUED", "["+want+"]")
	}
	body := func(name string) string { return "return '" + name + "'" }
	clients := map[string]*proxytest.Client{"default": r.client(), "named": r.addUser("named"),
		"no-load": r.addUser("no-load", "-script"), "no-eval": r.addUser("no-eval", "-eval")}
	for name, c := range clients {
		if name == "no-eval" {
			inMulti(c, `SCRIPT LOAD "`+body(name)+`"`, hashOf(body(name)))
		} else {
			inMulti(c, `EVAL "`+body(name)+`" 0`, name)
		}
	}
	large := body("large") + " --" + strings.Repeat("x", 2<<20)
	clients["named"].Want(`EVAL "`+large+`" 0`, "large")
	clients["no-load"].Want("SCRIPT FLUSH", "-NOPERM…")
	onlyCalls := r.addUser("only-calls", "-eval", "-script")
	onlyCalls.Want(`EVAL "return 'denied'" 0`, "-NOPERM…")
	onlyCalls.Want(`SCRIPT LOAD "`+body("default")+`"`, "-NOPERM…")
	onlyCalls.Want("EVALSHA "+hashOf("return 'denied'")+" 0", "-NOSCRIPT…")

	for _, event := range []func(){func() { r.failOver(func() {}) }, func() { r.replace(redistest.Timeout, func() {}) }} {
		r.master.Do("SCRIPT", "FLUSH")
		event()
		for name, c := range clients {
			call := "EVALSHA " + hashOf(body(name)) + " 0"
			c.Send("MULTI", call, call, "EXEC")
			c.Gets("+OK", "+QUEUED", "+QUEUED", "["+name+" "+name+"]")
			c.Want("evalsha_ro "+strings.ToUpper(hashOf(body(name)))+" 0", name)
		}
		clients["named"].Want("SCRIPT EXISTS "+hashOf(large)+" "+hashOf("unknown"), "[:1 :0]")
		onlyCalls.Want("EVALSHA "+hashOf(body("default"))+" 0", "default")
	}

	clients["named"].Send("SCRIPT FLUSH", "EVALSHA "+hashOf(body("named"))+" 0")
	clients["named"].Gets("+OK", "-NOSCRIPT…")
	clients["default"].Want("EVALSHA "+hashOf(body("default"))+" 0", "-NOSCRIPT…")
	clients["default"].Want(`EVAL "syntax error" 0`, "-ERR…")
	clients["default"].Want("EVALSHA "+hashOf("syntax error")+" 0", "-NOSCRIPT…")
}

func TestEachScriptIsLoadedOncePerServer(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	var clients []*proxytest.Client
	for range 10 {
		for _, c := range []*proxytest.Client{r.client(), r.addUser("app")} {
			c.Want(fmt.Sprintf(`EVAL "return %d" 0`, len(clients)%2), fmt.Sprint(":", len(clients)%2))
			c.Want("BLPOP none 0.01", "nil") // forces a dedicated link
			clients = append(clients, c)
		}
	}
	r.failOver(func() {
		for i, c := range clients {
			c.Send("EVALSHA " + hashOf(fmt.Sprint("return ", i%2)) + " 0")
		}
	})
	for i, c := range clients {
		c.Gets(fmt.Sprint(":", i%2))
	}
	if n := calls(r.master, "script|load"); n != 2 {
		t.Errorf("2 scripts were loaded %d times", n)
	}
}

// TestEvictedScriptClosesClient checks that the client is closed before any command of the transaction runs.
func TestEvictedScriptClosesClient(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	sender, other := r.client(), r.client()
	sender.Want(`EVAL "return 'first'" 0`, "first")
	for i := range 2000 {
		other.Want(fmt.Sprintf(`EVAL "return %d" 0`, i), fmt.Sprint(":", i))
	}
	r.failOver(func() {})
	call := "EVALSHA " + hashOf("return 'first'") + " 0"
	other.Want(call, "-NOSCRIPT…")
	sender.Send("MULTI", "INCR n", call, "EXEC", "INCR n")
	sender.Gets("closed")
	other.Want("GET n", "nil")
}

// TestScriptsOnOtherServers calls a script on a replica that never saw it.
func TestScriptsOnOtherServers(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	r.routeTo(r.master, relay.Open, r.replica.Addr)
	r.client().Want(`EVAL "return 1" 0`, ":1")
	proxytest.LogIn(t, r.Reads).Want("EVALSHA_RO "+hashOf("return 1")+" 0", ":1")
	if n := calls(r.replica, "evalsha_ro"); n != 1 {
		t.Errorf("the replica ran it %d times", n)
	}
	proxytest.LogIn(t, r.Reads).Want("SCRIPT FLUSH", "+OK") // must not affect the master's clients
	r.failOver(func() {})
	r.client().Want("EVALSHA "+hashOf("return 1")+" 0", ":1")
}

// TestScriptLoadedByPreviousUser checks that a script loaded as another user runs until the master
// changes, and then closes the client.
func TestScriptLoadedByPreviousUser(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	r.addUser("app", "-eval", "-script")
	c, call := r.addUser("deploy"), "EVALSHA "+hashOf("return 1")+" 0"
	c.Send(`SCRIPT LOAD "return 1"`, "AUTH app pw", call)
	c.Gets(hashOf("return 1"), "+OK", ":1")
	r.failOver(func() {})
	c.Want(call, "closed")
}

// TestDirectScriptFlush checks that a direct SCRIPT FLUSH does not make a cluster transaction fail silently.
func TestDirectScriptFlush(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	call := func(want ...string) {
		t.Helper()
		c := r.client()
		c.Want(`EVAL "return 1" 1 a`, ":1")
		c.Send("MULTI", "EVALSHA "+hashOf("return 1")+" 1 b", "EXEC")
		c.Gets(want...)
	}
	call("+OK", "+QUEUED", "[:1]")
	servers[0].Do("SCRIPT", "FLUSH")
	call("closed")
	call("+OK", "+QUEUED", "[:1]")

	c := r.client() // a script that the client never sent is its own mistake
	c.Want(`EVAL "return 1" 1 a`, ":1")
	c.Send("MULTI", "EVALSHA "+hashOf("return 'unknown'")+" 1 b", "EVALSHA malformed 1 b", "EXEC", "PING")
	c.Gets("+OK", "+QUEUED", "+QUEUED", "[-NOSCRIPT…", "+PONG")
}
