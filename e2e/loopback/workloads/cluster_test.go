//go:build long

package workloads

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// shard has direct connections to a master and its replicas.
type shard struct {
	master   *conn
	replicas []*conn
}

// shards connects to all servers of the group.
func (g *group) shards() []shard {
	if !g.cluster {
		master, replicas := g.servers()
		return []shard{{master, replicas}}
	}
	servers := map[string]*conn{}
	for _, addr := range strings.Fields("11:6380 11:6381 12:6380 12:6381 13:6380 13:6381") {
		servers[g.network+addr] = endpoint{addr: g.network + addr, password: g.password}.connect(g.t)
	}
	var all []shard
	for _, c := range servers {
		if master := servers[c.info(g.t, "master_host")+":"+c.info(g.t, "master_port")]; master != nil {
			all = append(all, shard{master, []*conn{c}})
		}
	}
	if len(all) != 3 {
		g.t.Fatalf("the cluster has %d replicas, want 3", len(all))
	}
	return all
}

// ballast is the number of keys that keep each slot moving for a while.
const ballast = 200

// reshard moves the slots of all clients to one shard key by key, and then to another in the engine's own way.
func (g *group) reshard() {
	c := g.proxy().connect(g.t)
	var slots []string
	for client := range clientCount {
		slots = append(slots, strconv.Itoa(fleet.SlotOf(hashTag(client))))
		for i := range ballast {
			c.do(g.t, "SET", fmt.Sprint(hashTag(client), "ballast", i), "1")
		}
	}
	move := []string{"cluster", "move", "app", "--slots", strings.Join(slots, ","), "--yes", "--wait",
		"--timeout", (2 * limit).String()}
	g.Run(append(move, "--to", "1", "--by-keys", "--keys-per-second", "200")...)
	g.await(500)
	g.Run(append(move, "--to", "2")...)

	asked := false
	for _, sh := range g.shards() {
		stats := sh.master.do(g.t, "INFO", "commandstats").(string)
		line := regexp.MustCompile(`cmdstat_asking:.*`).FindString(stats)
		if asked = asked || line != ""; line != "" && !strings.Contains(line, "rejected_calls=0,") {
			g.t.Errorf("a client was denied ASKING: %s", line)
		}
	}
	if kept := len(list(c.do(g.t, "KEYS", "*ballast*"))); !asked || kept != clientCount*ballast {
		g.t.Errorf("%d of %d keys are left; a client followed a key: %t", kept, clientCount*ballast, asked)
	}
}
