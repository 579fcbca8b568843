//go:build integration || long

package importer

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestClusterSourceWithHostNames writes the names as addresses, so that it needs no resolver. The server listens only
// on 127.0.0.1.
func TestClusterSourceWithHostNames(t *testing.T) {
	t.Parallel()
	f := newEmptyFixture(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", redistest.FreePort(t, "127.0.0.1")))
	f.run("CLUSTER ADDSLOTSRANGE 0 16383")
	waittest.For(t, waittest.Limit, "the cluster is up",
		func() bool { return f.old.Get(t.Context(), "k").Err().Error() == "redis: nil" })
	announce := func(ip, name, preferred string) {
		f.do("CONFIG", "SET", "cluster-announce-ip", ip, "cluster-announce-hostname", name,
			"cluster-preferred-endpoint-type", preferred)
	}
	for name, c := range map[string]struct{ ip, name, preferred, want string }{
		"names are preferred":     {"127.0.0.1", "localhost", "hostname", "localhost"},
		"addresses are preferred": {"127.0.0.1", "localhost", "ip", "127.0.0.1"},
		"the name is unreachable": {"127.0.0.1", "127.0.0.2", "hostname", "127.0.0.1"},
	} {
		announce(c.ip, c.name, c.preferred)
		master, err := FirstMaster(t.Context(), f.From, nil)
		if errtest.Must(t, err); master.Addr.Host != c.want {
			t.Errorf("%s: the master is %s", name, master.Addr)
		}
	}

	announce("127.0.0.2", "127.0.0.1", "hostname")
	keytest.Fill(t, f.old, "k", 50)
	f.loginAs("~* +@read +ping +info +cluster|nodes") // not CLUSTER SLOTS
	f.CutOver = &stopped
	f.imports()
}
