package relay_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

func (r *rig) namedClient(name string) *proxytest.Client {
	c := r.client()
	c.Want("CLIENT SETNAME "+name, "+OK")
	return c
}

func (r *rig) wantFlushes(want ...string) {
	r.t.Helper()
	waittest.NoError(r.t, waittest.Limit, func() error {
		var got []string
		for _, f := range r.Flushes() {
			got = append(got, fmt.Sprintf("%s %s %s db=%d count=%d", f.Name, f.User, f.Command, f.DB, f.Count))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the flushes are %q, want %q", got, want)
		}
		return nil
	})
}

func TestOnlyFlushesThatRanNameTheirClient(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	r.master.Do("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-flushall")
	innocent := r.namedClient("innocent")
	innocent.Want("FLUSHALL NOW", "-ERR…")
	for _, command := range []string{"MULTI", "FLUSHALL", "DISCARD", "WATCH k", "SET k 1", "MULTI", "FLUSHDB", "EXEC",
		"AUTH app secret", "FLUSHALL", "MULTI", "FLUSHALL", "EXEC"} {
		innocent.Do(command)
	}
	innocent.Want("EXISTS k", ":1")
	r.wantFlushes()

	culprit := r.namedClient("culprit")
	culprit.Want("AUTH app secret", "+OK")
	culprit.Want("SELECT 3", "+OK")
	culprit.Want("flushdb async", "+OK")
	r.namedClient("pipeline").Send("MULTI", "FLUSHALL", "EXEC")
	r.wantFlushes("culprit app FLUSHDB db=3 count=1", "pipeline default FLUSHALL db=0 count=1")

	for range 30 {
		r.namedClient("suite").Want("FLUSHALL", "+OK")
	}
	r.wantFlushes("culprit app FLUSHDB db=3 count=1", "pipeline default FLUSHALL db=0 count=1",
		"suite default FLUSHALL db=0 count=30")
	for i := range 30 {
		r.namedClient(fmt.Sprint("worker-", i)).Want("FLUSHALL", "+OK")
	}
	if n := len(r.Flushes()); n != 20 {
		t.Errorf("the proxy remembers %d clients", n)
	}
}

// A large flush outlasts the timeout of many clients.
func TestFlushNamesAClientThatHasLeft(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c := r.namedClient("impatient")
	c.Want("SET k 1", "+OK")
	resume := r.master.Freeze()
	c.Send("FLUSHALL")
	r.catchUp()
	c.Close()
	r.catchUp()
	resume()
	r.wantFlushes("impatient default FLUSHALL db=0 count=1")
}

func TestClusterFlushCountsOnce(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	r.namedClient("culprit").Want("FLUSHALL", "+OK")
	r.wantFlushes("culprit default FLUSHALL db=0 count=1")
}
