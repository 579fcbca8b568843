package relay_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

const wrongDB = "-ERR redfleet proxy: the last SELECT on this connection failed…"

//suite:engines
func TestClusterStaysOutOfADatabaseThatWasNotSelected(t *testing.T) {
	t.Parallel()
	r, servers := newCluster(t)
	for _, s := range servers {
		s.Do("ACL", "SETUSER", "data", "on", ">pw", "~*", "+@all", "-select")
	}
	other := r.client()
	other.Want("MSET a 1 b 2 c 3", "+OK")
	for _, login := range []string{"AUTH " + proxytest.Password, "AUTH data pw"} {
		c := proxytest.Connect(t, r.Writes)
		c.Send("SELECT 1", login, "DEL a")
		c.Gets("-NOAUTH…", "+OK", wrongDB)
		for _, refused := range []string{"SELECT 1", "SELECT one", "SELECT 1 2"} {
			c.Do("SELECT 0")
			c.Send("GET a", refused, "FLUSHDB", "GET a", "MULTI", "DEL a", "EXEC", "PING", login, "BLPOP l 0")
			c.Gets("1", "-…", wrongDB, wrongDB, wrongDB, wrongDB, wrongDB, "+PONG", "+OK", wrongDB)
		}
		r.replace(redistest.Timeout, func() {})
		c.Want("FLUSHALL", wrongDB)
		c.Send("RESET", login, "MULTI", "DEL a", "SELECT 1", "DEL a", "EXEC", "DEL a")
		c.Gets("+RESET", "+OK", "+OK", "+QUEUED", "-…", "+QUEUED", "-EXECABORT…", wrongDB)
	}
	other.Send("MULTI", "SELECT 0", "GET a", "EXEC", "DBSIZE")
	other.Gets("+OK", "+QUEUED", "+QUEUED", "[+OK 1]", ":3")
}

// TestClusterTransactionSelectsAnExistingDatabase uses a single server in place of a cluster with cluster-databases.
func TestClusterTransactionSelectsAnExistingDatabase(t *testing.T) {
	t.Parallel()
	r := newRigFor(t, proxytest.Start(t), relay.Options{Cluster: true})
	r.route.Shards = []relay.Shard{{Master: r.master.Addr, Slots: fleet.Slots{{Last: fleet.SlotCount - 1}}}}
	r.SetRoute(r.route)
	for i, c := range []*proxytest.Client{r.client(), r.addUser("named")} {
		n := fmt.Sprint(i + 1)
		c.Send("MULTI", "INCR a", "SELECT 1", "DECR a", "EXEC", "GET a", "SELECT 0", "GET a")
		c.Gets("+OK", "+QUEUED", "+QUEUED", "+QUEUED", "[:"+n+" +OK :-"+n+"]", "-"+n, "+OK", n)
		c.Send("MULTI", "SELECT 1", "DISCARD", "GET a")
		c.Gets("+OK", "+QUEUED", "+OK", n)
	}
}

func TestSelectThatFailsInTheProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.client()
	c.Want("SET session 1", "+OK")
	r.routeTo(r.master, relay.Closed)
	r.SetWait(time.Millisecond)
	c.Want("SELECT 1", "-MASTERDOWN…")
	r.SetWait(time.Minute)
	r.routeTo(r.master, relay.Open)
	c.Send("FLUSHDB", "SET session 2", "SELECT 1", "FLUSHDB", "SELECT 0", "GET session")
	c.Gets(wrongDB, wrongDB, "+OK", "+OK", "+OK", "1")
}
