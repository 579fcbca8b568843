//go:build integration || long

package fleettest

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/netport"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const composeGroup = "[[group]]\nname = 'main'\nnodes = ['n1', 'n2', 'n3']\n"

// containers is the fleet of packaging/compose.yaml, with a `redfleet run` process in place of each container.
type containers struct {
	*Rig
	t           *testing.T
	coordinator *Process
	members     [4]*Process
}

func startContainers(t *testing.T) *containers {
	var nets Nets
	c := &containers{Rig: RigOf(New(t, &nets, nets.Take(t)+"10:8500")), t: t}
	c.WriteSpec(composeGroup)
	errtest.Must(t, os.Remove(c.KeyFile()))
	c.startCoordinator()
	waittest.NoError(t, servingTimeout, func() (err error) {
		c.Key, err = secret.LoadKey(c.KeyFile())
		return err
	})
	for i := 1; i <= 3; i++ {
		c.startMember(i, 0)
	}
	c.start([]string{"proxy"}, "NAME=p", "ADDRESS="+c.Host(9), "STATE_DIR="+filepath.Join(c.Dir, "proxy"))
	return c
}

func (c *containers) start(args []string, settings ...string) *Process {
	cmd := c.Command(context.Background(), append([]string{"run"}, args...)...)
	for _, s := range append(settings, "CONSUL_ADDRESS="+c.Consul) {
		cmd.Env = append(cmd.Env, "REDFLEET_"+s)
	}
	return StartProcess(c.t, cmd)
}

func (c *containers) startCoordinator() {
	c.coordinator = c.start([]string{"coordinator", "--store", "store", "--spec", "spec.toml"},
		"NAME=c", "HTTP=off", "METRICS=off")
}

func (c *containers) startMember(i, restartLimit int) {
	cfg := c.AgentConfig(i)
	c.members[i] = c.start(nil, "NODE="+cfg.Node, "ADDRESS="+cfg.Address, "DATA_DIR="+cfg.DataDir,
		"STATE_DIR="+cfg.StateDir, fmt.Sprint("RESTART_LIMIT=", restartLimit))
}

// stop sends SIGTERM to the processes together, and checks that they exit cleanly well before a master gives up waiting.
func (c *containers) stop(processes ...*Process) {
	began := time.Now()
	var all sync.WaitGroup
	for _, p := range processes {
		all.Go(func() { p.Stop(syscall.SIGTERM) })
	}
	all.Wait()
	for _, p := range processes {
		if took := time.Since(began); !p.ProcessState.Success() || took > 9*time.Second {
			c.t.Fatalf("%s: %s after %s", p, p.ProcessState, took)
		}
	}
}

func (c *containers) waitReady() {
	c.t.Helper()
	for i := 1; i <= 3; i++ {
		waittest.NoError(c.t, servingTimeout, func() error {
			_, err := Get("http://" + c.AgentConfig(i).HTTP + "/ready")
			return err
		})
	}
}

// pid returns the process that listens on a port of node n<i>, or 0.
func (c *containers) pid(i int, port uint16) int {
	p, _ := netport.Owner(netip.AddrPortFrom(netip.MustParseAddr(c.Host(i)), port))
	return p.PID
}

// crash kills the process on a port of node n<i>, and waits until it has been reaped and replaced.
func (c *containers) crash(i int, port uint16) {
	c.t.Helper()
	old := c.pid(i, port)
	if old == 0 {
		c.t.Fatalf("nothing listens on port %d of n%d", port, i)
	}
	errtest.Must(c.t, syscall.Kill(old, syscall.SIGKILL))
	waittest.For(c.t, servingTimeout, "a new process", func() bool {
		return syscall.Kill(old, 0) != nil && c.pid(i, port) != 0
	})
	c.waitReady()
}

// awaitingReplacement returns the node whose server waits for a new container, and the limit that it needs.
func awaitingReplacement(t *testing.T, state fleet.State) (i, limit int) {
	for name, r := range state.Reports {
		for _, in := range r.Report.Instances {
			for _, g := range state.Goals[name].Instances {
				if g.ID == in.ID && in.Code == fleet.CodeAwaitsReplacement {
					return nodeNumber(t, name), g.Restart
				}
			}
		}
	}
	return 0, 0
}

func TestContainers(t *testing.T) {
	t.Parallel()
	c := startContainers(t)
	first := c.master(t)
	c.waitReady()
	client := goredis.NewClient(&goredis.Options{Addr: c.Host(9) + ":7379", Password: c.Password(), MaxRetries: -1})
	waittest.NoError(t, servingTimeout, func() error { return client.Ping(t.Context()).Err() })
	writes := startWriters(t, 2, 5*time.Millisecond, client)

	t.Log("a killed agent is restarted, and its server keeps running")
	server := c.pid(first, redisPort)
	c.crash(first, fleet.AgentPort)
	if now := c.pid(first, redisPort); now != server || c.master(t) != first {
		t.Fatalf("the server's PID changed from %d to %d, or the master moved", server, now)
	}

	t.Log("SIGTERM of the master causes one switchover")
	c.stop(c.members[first])
	if c.pid(first, redisPort)+c.pid(first, 26379)+c.pid(first, fleet.AgentPort) != 0 {
		t.Error("a process outlived its container")
	}
	c.startMember(first, 0)
	c.waitReady()
	if c.master(t) == first {
		t.Error("the master did not move")
	}
	switchovers := 0
	for _, op := range c.State().Operations {
		if op.Code == fleet.CodeUnitStopping && !op.Refused {
			switchovers++
		}
	}
	t.Log(checkWrites(t, writes, client))
	if switchovers != 1 || len(writes.Result().Failed) > 0 {
		t.Errorf("%d switchovers, and writes failed with %v", switchovers, writes.Result().Failed)
	}

	t.Log("a rollout waits for each container to be replaced, even if its server crashes")
	c.Run("restart", "main", "--soak", "1s", "--yes", "--skip-gate", "fsync,latency,disk,memory")
	for replaced := range 3 {
		var i, limit int
		waiting := func(state fleet.State) bool { i, limit = awaitingReplacement(t, state); return i != 0 }
		c.WaitState("a server waits for its replacement", waiting)
		if replaced == 0 {
			c.crash(i, redisPort)
			server := c.pid(i, redisPort)
			time.Sleep(3 * time.Second) // three passes of the agent
			if held, _ := awaitingReplacement(t, c.State()); held != i || c.pid(i, redisPort) != server {
				t.Fatalf("n%d no longer waits, or was restarted", i)
			}
		}
		c.stop(c.members[i])
		c.startMember(i, limit)
		c.waitReady()
	}
	c.WaitState("the rollout is done", func(state fleet.State) bool { return len(operation.Open(state)) == 0 })

	t.Log("the group is synchronous by default, although its proxy started after the spec was applied")
	if level := c.State().Spec.Spec.Groups[0].Durability; level != fleet.Synchronous {
		t.Errorf("the durability is %s", level)
	}

	t.Log("all members of a fast group stop and return together, without the store")
	c.WriteSpec(composeGroup + "durability = 'fast'")
	c.Run("apply", "spec.toml", "--yes", "--wait")
	c.stop(c.coordinator)
	c.stop(c.members[1:]...)
	for i := 1; i <= 3; i++ {
		c.startMember(i, 0)
	}
	c.waitReady()
	c.startCoordinator()
	c.master(t)
	waittest.NoError(t, servingTimeout, func() error { return client.Ping(t.Context()).Err() })
	checkWrites(t, writes, client)
}
