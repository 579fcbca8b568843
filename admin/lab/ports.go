package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// listeners maps each of the lab's listen addresses to a description of its owner.
func (l *Lab) listeners() map[netip.AddrPort]string {
	out := map[netip.AddrPort]string{}
	add := func(host string, port int, who string) {
		out[netip.MustParseAddrPort(fmt.Sprintf("%s:%d", host, port))] = who
	}
	if l.Plan.Consul == "" {
		out[netip.MustParseAddrPort(l.Plan.devconsulAddr())] = "the Consul substitute"
	}
	g := l.Plan.spec().Groups[0]
	for i, node := range l.Plan.nodes() {
		add(l.Plan.address(i), httpPort, "the agent of "+node)
		for port := redisPort; port < redisPort+g.PerNode(); port++ {
			if add(l.Plan.address(i), port, "redis-server on "+node); g.Topology == fleet.Cluster {
				add(l.Plan.address(i), port+fleet.BusOffset, "the cluster bus on "+node)
			}
		}
		if i < l.Plan.proxies() {
			for _, port := range []int{redisPort + fleet.ProxyOffset, redisPort + fleet.ProxyReadOffset, fleet.ProxyHTTPPort} {
				add(l.Plan.address(i), port, "the proxy on "+node)
			}
		}
		if i < l.Plan.Coordinators {
			add(l.Plan.address(i), fleet.PagePort, "the web UI on "+node)
			add(l.Plan.address(i), fleet.MetricsPort, "the fleet metrics on "+node)
		}
		if i < l.Plan.Sentinels {
			add(l.Plan.address(i), sentinelPort, "the sentinel on "+node)
		}
	}
	return out
}

// checkPorts returns an error naming each process outside procs that uses one of the lab's ports.
func (l *Lab) checkPorts(procs []Process) error {
	want := l.listeners()
	var taken []netip.AddrPort
	for addr := range want {
		if netport.InUse(addr) {
			taken = append(taken, addr)
		}
	}
	if len(taken) == 0 {
		return nil
	}
	slices.SortFunc(taken, netip.AddrPort.Compare)
	own := map[int]bool{}
	for _, p := range procs {
		if p.State == fleet.UnitActive {
			own[p.PID] = true
		}
	}
	owners := netport.Owners(taken)
	var lines []string
	goOn := "free these ports and try again"
	for _, addr := range taken {
		who := owners[addr]
		if own[who.PID] {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s, for %s, is in use by %s", addr, want[addr], who))
		if dir := labAround(who.Dir); dir != "" {
			goOn = fmt.Sprintf("another lab is running in %s; stop it with: redfleet lab down --dir %s, "+
				"or use another --net for this lab", dir, escape.Shell(dir))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return errors.New(strings.Join(lines, "\n") + "\nnothing was started; " + goOn)
}

// labAround returns the lab directory that contains dir, or "".
func labAround(dir string) string {
	for ; dir != "" && dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, planFile)); err == nil {
			return dir
		}
	}
	return ""
}
