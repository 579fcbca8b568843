package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// reachability classifies the results of probing peers.
type reachability struct {
	// bad lists faults that would break a group, and do is their remedy. gone lists nodes that are
	// probably down.
	bad, gone []string
	do        string
	counts    map[dialOutcome]int
}

func newReachability(in *Input, ways []portProbe) reachability {
	v := reachability{counts: map[dialOutcome]int{}}
	byNode := map[string][]portProbe{}
	for _, w := range ways {
		v.counts[w.answer]++
		byNode[w.node] = append(byNode[w.node], w)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		v.node(in, node, byNode[node])
	}
	return v
}

// node classifies one peer's results. Timeouts indicate a firewall if other ports respond or the
// peer's agent is alive; otherwise the host may be down.
func (v *reachability) node(in *Input, node string, ways []portProbe) {
	var quiet, closed []string
	for _, w := range ways {
		port := strconv.Itoa(w.port)
		switch w.answer {
		case silent:
			quiet = append(quiet, port)
		case refused:
			closed = append(closed, port)
		case stranger:
			v.fault("check for two hosts with the same address, or a wrong name: run redfleet preflight on both",
				"%s (for %s) is answered by %s", w.at, node, w.detail)
		case failed:
			v.fault("see the error", "%s: %s", node, w.detail)
		}
	}
	if len(quiet) > 0 {
		v.silence(in, node, quiet, len(quiet) == len(ways))
	}
	if len(closed) > 0 && in.Listen > 0 {
		v.fault("run redfleet preflight --listen on all nodes at the same time; if it is already running there, a firewall rejects these ports",
			"%s refuses TCP %s, and no preflight responded there within %v", node, strings.Join(closed, ", "), in.Listen)
	}
}

func (v *reachability) silence(in *Input, node string, ports []string, all bool) {
	text := fmt.Sprintf("%s (%s) did not respond on TCP %s within %v", node, in.hostOf(node), strings.Join(ports, ", "), dialTimeout)
	open := fmt.Sprintf("open these ports between the nodes, in both directions (nft list ruleset shows the rules of %s)", node)
	switch {
	case !all:
		v.fault(open, "%s, but did on other ports: a firewall drops the packets", text)
	case in.reported(node) == present:
		v.fault(open, "%s, but its agent reports to Consul: a firewall or the network drops the packets", text)
	case in.reported(node) == gone:
		v.gone = append(v.gone, text+", and its agent is offline")
	case in.Unattended:
		v.gone = append(v.gone, text+"; the node is down, or a firewall drops the packets")
	default:
		v.fault(open+"; or start the node if it is down", "%s: a firewall drops the packets, or the node is down", text)
	}
}

func (v *reachability) fault(do, format string, args ...any) {
	v.bad, v.do = append(v.bad, fmt.Sprintf(format, args...)), do
}

// sum summarizes the responses and what they imply.
func (v reachability) sum() string {
	var parts []string
	for _, p := range []struct {
		answer         dialOutcome
		one, more, all string
	}{
		{greeted, "preflight responded on 1 port", "preflight responded on %d ports", ": the network path is open"},
		{answered, "1 port responds", "%d ports respond", ""},
		{refused, "1 port refuses", "%d ports refuse",
			" connections because nothing is listening yet: no packets are dropped (use --listen to rule out a firewall that rejects them)"},
	} {
		switch n := v.counts[p.answer]; n {
		case 0:
		case 1:
			parts = append(parts, p.one+p.all)
		default:
			parts = append(parts, fmt.Sprintf(p.more, n)+p.all)
		}
	}
	if len(parts) == 0 {
		return "no node could be checked"
	}
	return strings.Join(parts, "; ")
}

// presence is what Consul knows about a node's agent.
type presence int

const (
	unheard presence = iota
	present
	gone
)

func (in *Input) reported(node string) presence {
	if in.World == nil {
		return unheard
	}
	r, found := in.World.Reports[node]
	switch {
	case !found:
		return unheard
	case r.Alive:
		return present
	}
	return gone
}

func (in *Input) hostOf(node string) string {
	for _, p := range in.Plan.Peers {
		if p.Node == node && p.Host != "" {
			return p.Host
		}
	}
	return "address unknown"
}
