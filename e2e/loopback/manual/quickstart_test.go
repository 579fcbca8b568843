//go:build integration

package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestQuickstart follows the quickstart up to the demo. e2e/machines/vagrant covers the Vagrant lab.
func TestQuickstart(t *testing.T) {
	t.Parallel()
	network := new(fleettest.Nets).Take(t)
	s := newCheckout(t, network)
	open := func(title string) {
		s.open("getting-started/quickstart.md", title)
		s.substitute("127.0.0.", network)
		s.substitute("make ", "make --assume-old=deps --assume-old=build ")
	}

	open("Start the lab")
	output := s.runRest()
	mustContain(t, output, "lab/main  serving  n1 is master with 2 replicas and 3 of 3 sentinels.", network+"11:6482")
	_, err := fleettest.Get("http://" + network + "11:6482/")
	errtest.Must(t, err)

	open("Write a key")
	mustContain(t, s.runRest(), "\nOK")

	open("Try a failover")
	s.runUntil("sleep") // a busy host can need longer, so wait for the outcome instead
	waittest.For(t, limit, "another master that the proxy routes to", func() bool {
		return s.run("redis-cli -h "+network+"12 -p 7379 set probe 1 || true") == "OK" &&
			strings.Contains(s.run("bin/redfleet status"), "lab/main  degraded")
	})
	mustContain(t, s.run(s.runUntil("redis-cli")), "hello")
	switchover := s.runUntil("bin/redfleet failover")
	master := "redis-cli -h " + network + "12 -p 7379 config get bind"
	before := s.run(master)
	if s.run(switchover); s.run(master) == before {
		t.Error("the master did not move")
	}
	s.runRest()

	open("Stop the lab")
	s.runRest()
	if _, err := os.Stat(filepath.Join(s.dir, ".lab")); !os.IsNotExist(err) {
		t.Errorf("the lab's files remain: %v", err)
	}
}
