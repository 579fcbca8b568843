//go:build long

package cgroups

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestLimitsLong takes one group through all steps, because starting it takes most of the time.
func TestLimitsLong(t *testing.T) {
	c := startContainers(t)
	for _, m := range c.members {
		if r := c.state().Reports[m.name].Report; r.Memory != memoryLimit {
			t.Errorf("%s reports %d bytes, want its limit of %d", m.name, r.Memory, memoryLimit)
		}
	}
	c.killServer()
	c.killContainer()
	c.restartFullCache()
}

// exceedLimit writes a key, and then makes the master allocate more than its container allows.
func (c *containers) exceedLimit(key string) {
	errtest.Must(c.t, c.master.Set(c.t.Context(), key, "kept", 0).Err())
	c.awaitKeys(key)
	if err := c.master.SetRange(c.t.Context(), "huge", 2*memoryLimit-10, "x").Err(); err == nil {
		c.t.Fatal("the master has allocated twice its limit")
	}
}

// awaitKeys waits until a master accepts writes, and all servers have that write and the keys.
func (c *containers) awaitKeys(keys ...string) {
	c.t.Helper()
	ctx, latest := c.t.Context(), time.Now().String()
	c.await("a master accepts writes", func() (err error) {
		for _, c.master = range c.members {
			if err = c.master.Set(ctx, latest, "kept", 0).Err(); err == nil {
				break
			}
		}
		return err
	})
	keys = append(slices.Clone(keys), latest)
	for _, m := range c.members {
		c.await(m.name+" is in sync", func() error { return m.Get(ctx, latest).Err() })
		if n, err := m.Exists(ctx, keys...).Result(); int(n) != len(keys) {
			c.t.Fatalf("%s has %d of %d keys: %v", m.name, n, len(keys), err)
		}
	}
}

// killServer has the kernel kill only the largest process, as it does under Docker. The agent restarts the server.
func (c *containers) killServer() {
	victim := c.master
	c.exceedLimit("first")
	c.awaitKeys("first")
	if kills := c.counter(victim, "memory.events", "oom_kill"); kills != 1 {
		c.t.Errorf("the kernel has killed %d processes, want only the server", kills)
	}
	c.await("an event names the OOM killer", func() error {
		if events := c.redfleet("events"); !strings.Contains(events, "OOM killer") {
			return fmt.Errorf("the events are:\n%s", events)
		}
		return nil
	})
}

// killContainer has the kernel kill all processes, as it does under Kubernetes. The next container finds the data.
func (c *containers) killContainer() {
	c.set(c.master, "memory.oom.group", "1")
	c.exceedLimit("second")
	select {
	case <-c.master.exited:
	case <-time.After(timeout):
		c.t.Fatal("the container has survived")
	}
	if kills := c.counter(c.master, "memory.events", "oom_group_kill"); kills == 0 {
		c.t.Error("the container has exited without a group kill")
	}
	c.startMember(c.master)
	c.set(c.master, "memory.oom.group", "1")
	c.awaitKeys("first", "second")
}

// restartFullCache fills the servers to almost three quarters of their limit. A replica must pass the memory gate, and
// the master must survive the fork for a full sync.
func (c *containers) restartFullCache() {
	const dataMiB = 184
	killed := map[*member]int64{}
	for _, m := range c.members {
		killed[m] = c.counter(m, "memory.events", "oom_kill")
	}
	var keys []string
	for n := range dataMiB {
		keys = append(keys, fmt.Sprint("value", n))
		errtest.Must(c.t, c.master.SetRange(c.t.Context(), keys[n], 1_000_000, "x").Err())
	}
	c.awaitKeys(keys...)
	var before []string
	for _, m := range c.members {
		before = append(before, m.info("run_id"))
	}
	c.redfleet("restart main --yes --soak 1h --deadline 2h --skip-gate fsync,latency") // the soak keeps the master running
	c.await("the agent reports the free memory of its cgroup", func() error {
		report := c.state().Reports[c.master.name].Report
		server := report.Instance(fleet.NewInstanceID(fleet.KindRedis, "main", fleet.DefaultPort))
		if server == nil || server.Redis == nil || server.Redis.Measurements == nil {
			return fmt.Errorf("there are no measurements: %+v", server)
		}
		// The report is rounded down, and the kernel also charges for its own memory.
		measured, most := server.Redis.Measurements, memoryLimit-c.counter(c.master, "memory.stat", "anon")
		if measured.Used < dataMiB<<20*7/8 || measured.FreeMemory > most+1<<20 || measured.FreeMemory < most-12<<20 {
			return fmt.Errorf("it reports %d bytes used and %d free, and the processes leave %d", measured.Used, measured.FreeMemory, most)
		}
		c.t.Logf("the master uses %d MiB and has %d MiB free", measured.Used>>20, measured.FreeMemory>>20)
		return nil
	})
	c.await("a replica has restarted", func() error {
		restarted := func(m *member) bool { id := m.info("run_id"); return id != "" && !slices.Contains(before, id) }
		if !slices.ContainsFunc(c.members, restarted) {
			return fmt.Errorf("the operations are %+v", c.state().Operations)
		}
		return nil
	})
	c.awaitKeys(keys...)
	c.t.Logf("the master has served %s full syncs", c.master.info("sync_full"))
	for _, m := range c.members {
		if kills := c.counter(m, "memory.events", "oom_kill") - killed[m]; kills > 0 {
			c.t.Errorf("the kernel has killed %d processes of %s", kills, m.name)
		}
	}
	c.t.Log(c.redfleet("events"))
}
