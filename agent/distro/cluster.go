package distro

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// inCluster adds to u the instance's cluster view, and the cluster settings that adoption cannot
// keep. own is the agent's announce_hostname.
func inCluster(u *fleet.Unmanaged, v nodesconf.View, serves bool, live map[string]string, own string) {
	timeout, _ := strconv.Atoi(live["cluster-node-timeout"])
	self := v.Self()
	c := &fleet.UnmanagedCluster{ID: self.ID, OK: serves, Follows: self.Follows, Slots: self.Slots, Open: v.Open(), Map: v.Map(),
		NodeTimeout: fleet.Duration(time.Duration(timeout) * time.Millisecond), File: live["cluster-config-file"]}
	if !filepath.IsAbs(c.File) {
		c.File = filepath.Join(u.Dir, c.File)
	}
	for _, n := range v.Nodes {
		if n.ID != self.ID && !n.Handshake {
			c.Peers = append(c.Peers, fleet.UnmanagedPeer{ID: n.ID, Addr: n.Addr, Silent: n.Failing || !n.Reached})
		}
	}
	slices.SortFunc(c.Peers, func(a, b fleet.UnmanagedPeer) int { return strings.Compare(a.ID, b.ID) })
	c.Peers = first(c.Peers, fleet.MaxClusterInstances)
	u.Redis.Cluster = c
	delete(u.Redis.Config, "databases") // always 1 in a cluster
	u.Refused = slices.Concat(u.Refused, refusedInCluster(live, u.Addr), refuseSymlinks(c.File))
	switch name, byName := live["cluster-announce-hostname"], live["cluster-preferred-endpoint-type"] == "hostname"; {
	case byName && name == "":
		u.Refused = append(u.Refused, "it redirects clients to host names, but has none itself: set cluster-announce-hostname "+
			"with CONFIG SET and CONFIG REWRITE")
	case byName && own != "" && fleet.Host(name) != own:
		u.Refused = append(u.Refused, fmt.Sprintf("it announces the host name %s (cluster-announce-hostname), but the node's "+
			"agent announces %s: set announce_hostname = %[1]q in the node's agent.toml, and restart redfleet-agent", name, own))
	case byName:
		c.Hostname = fleet.Host(name)
		u.Refused = append(u.Refused, fleet.NeedsClusterNameAdoption)
	case name != "":
		u.Warned = append(u.Warned, "it announces the host name "+name+" in addition to its address (cluster-announce-hostname), but "+
			"will not after its move")
	}
}

func refusedInCluster(live map[string]string, at fleet.Addr) (why []string) {
	bus := strconv.Itoa(at.Port + fleet.BusOffset)
	other := func(name string, usual ...string) bool {
		return live[name] != "" && !slices.Contains(usual, live[name])
	}
	if other("cluster-port", "0", bus) {
		why = append(why, fmt.Sprintf("its cluster bus is on port %s (cluster-port), but redfleet uses the server port plus %d: remove "+
			"the line from its file, open port %s between the nodes, and %s", live["cluster-port"], fleet.BusOffset, bus, restartSafely))
	}
	redirected := "clients are then redirected to " + at.String()
	for _, d := range []struct {
		name, to string
		usual    []string
		effect   string
	}{
		{"cluster-announce-port", "0", []string{"0", strconv.Itoa(at.Port)}, redirected},
		{"cluster-announce-tls-port", "0", []string{"0", strconv.Itoa(at.Port)}, redirected},
		{"cluster-announce-bus-port", "0", []string{"0", bus}, "its peers must reach it on port " + bus},
		{"cluster-announce-ip", at.Host, []string{at.Host}, redirected},
		{"cluster-announce-client-ipv4", `""`, []string{at.Host}, redirected},
		{"cluster-announce-client-ipv6", `""`, []string{at.Host}, redirected},
		{"cluster-preferred-endpoint-type", "ip", []string{"ip", "hostname"}, redirected},
		{"cluster-replica-no-failover", "no", []string{"no"}, "it can then become a master"},
	} {
		if other(d.name, d.usual...) {
			why = append(why, fmt.Sprintf("its %s is %s, which cannot be kept; if it is not needed: CONFIG SET %[1]s %[3]s, "+
				"CONFIG REWRITE; %s", d.name, live[d.name], d.to, d.effect))
		}
	}
	return why
}
