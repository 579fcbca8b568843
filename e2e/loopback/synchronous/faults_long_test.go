//go:build long

package synchronous

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestControlPlaneFailuresLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	restartAgents := func() {
		for _, agent := range r.Agents {
			errtest.Must(t, agent.Stop())
		}
		r.load.writer.WaitMoreWithin(t, waitLimit, 100)
		r.powerOn(1, 2, 3)
		r.load.writer.WaitMoreWithin(t, waitLimit, 100)
	}
	r.planned("agents-restarted", restartAgents)
	r.planned("consul-down", func() {
		r.consul.Drop(true)
		defer r.consul.Drop(false)
		r.load.writer.WaitMoreWithin(t, waitLimit, 100)
		restartAgents()
	})
	r.planned("sentinel-failover", func() { r.sentinelFailover() })

	key := r.Keys.InSync("main")
	deleteRecord := func() {
		waittest.For(t, waitLimit, "Consul has the record", func() bool { _, found, _ := r.Client.Get(t.Context(), key); return found })
		_, err := r.Client.Txn(t.Context(), consul.Delete(key))
		errtest.Must(t, err)
	}
	r.planned("record-deleted", func() {
		deleteRecord()
		deleteRecord() // after the master's agent has restored it
	})
	r.fault("crash-without-record", r.crashMaster)
}

func TestMemberFailuresLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["sentinel"] = shortTimeouts
	r.create()
	r.planned("one-replica-down", func() {
		master, replicas := r.roles()
		r.PowerOff(replicas[0])
		r.waitInSync(master, replicas[1])
		r.load.waitProgress()
		r.powerOn(replicas[0])
		r.waitInSync(1, 2, 3)
	})
	r.fault("two-replicas-down", func() {
		master, replicas := r.stopBothReplicas(25 * time.Second) // longer than every timeout of the group
		r.powerOn(replicas[0])
		r.waitInSync(master, replicas[0])
		r.load.waitProgress()
		r.powerOn(replicas[1])
		r.waitInSync(1, 2, 3)
	})
	r.fault("all-down-and-disk-lost", r.losePowerAndDisk)
	r.fault("record-not-writable", func() {
		master, replicas := r.roles()
		record := filepath.Join(r.AgentConfig(master).DataDir, "redis-main-6379", "in-sync.json")
		errtest.Must(t, errors.Join(os.Remove(record), os.Mkdir(record, 0o700)))
		r.PowerOff(replicas[0])
		r.waitStalled()
		errtest.Must(t, os.Remove(record))
		r.load.waitProgress()
		r.powerOn(replicas[0])
	})
}

func (r *rig) losePowerAndDisk() {
	master, _ := r.roles()
	r.PowerOff(1, 2, 3)
	errtest.Must(r.t, os.RemoveAll(r.AgentConfig(master).DataDir))
	r.powerOn(1, 2, 3)
	r.load.waitProgress()
}

// TestLoweringTheLevelLong loses the master permanently. That leaves a server outside the in-sync set, and a restarted member
// that has no second member to compare with.
func TestLoweringTheLevelLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 4)
	r.spec["sentinel"] = shortTimeouts
	r.create()
	master, replicas := r.roles()
	r.fault("master-lost", func() {
		r.PowerOff(replicas[0])
		r.waitInSync(master, replicas[1])
		r.load.waitProgress()
		r.PowerOff(master, replicas[1])
		r.powerOn(replicas...)
		r.waitAsksFor(master)
		r.spec["durability"] = `"acknowledged"`
		r.Run("apply", r.writeSpec(), "--yes")
		r.load.waitProgress()
		r.waitMaster(replicas[1])
		r.waitOffline(master)
		r.Run("node", "remove", node(master), "--replace-with", "n4", "--yes", "--wait", "--timeout", "3m")
	})
	r.spec["nodes"] = strings.Replace(r.spec["nodes"], node(master), "n4", 1)
	r.planned("level-on-again", func() {
		r.set("durability", `"synchronous"`)
		r.waitInSync(append(replicas, 4)...)
	})
}

// TestMostNodesLostLong recreates the group from its last server. Lowering the level would not help, because a proxy needs
// a majority of the sentinels.
func TestMostNodesLostLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.create()
	r.planned("no-change", func() {})
	master, replicas := r.roles()
	r.PowerOff(master, replicas[0])
	r.waitOffline(master, replicas[0])
	r.Run("group", "remove", "main", "--yes", "--wait", "--timeout", "3m")
	r.spec["nodes"] = fmt.Sprintf(`[%q, "n4", "n5"]`, node(replicas[1]))
	r.create()
	r.fault("crash-after-recreation", r.crashMaster)
}

func (r *rig) waitOffline(nodes ...int) {
	r.t.Helper()
	for _, i := range nodes {
		r.WaitState(node(i)+" is offline", func(s fleet.State) bool { return s.WhyUnresponsive(node(i)) != "" })
	}
}
