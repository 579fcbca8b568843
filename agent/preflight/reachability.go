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

func newReachability(in *Input, probes []portProbe) reachability {
	r := reachability{counts: map[dialOutcome]int{}}
	byNode := map[string][]portProbe{}
	for _, p := range probes {
		r.counts[p.answer]++
		byNode[p.node] = append(byNode[p.node], p)
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		r.node(in, node, byNode[node])
	}
	return r
}

// node classifies one peer's results. Timeouts indicate a firewall if other ports respond or the
// peer's agent is alive; otherwise the host may be down.
func (r *reachability) node(in *Input, node string, probes []portProbe) {
	var quiet, closed []string
	for _, p := range probes {
		port := strconv.Itoa(p.port)
		switch p.answer {
		case silent:
			quiet = append(quiet, port)
		case refused:
			closed = append(closed, port)
		case stranger:
			r.fault("check for two hosts with the same address, or a wrong name: run redfleet preflight on both",
				"%s (for %s) is answered by %s", p.at, node, p.detail)
		case failed:
			r.fault("see the error", "%s: %s", node, p.detail)
		}
	}
	if len(quiet) > 0 {
		r.silence(in, node, quiet, len(quiet) == len(probes))
	}
	if len(closed) > 0 && in.Listen > 0 {
		r.fault("run redfleet preflight --listen on all nodes at the same time; if it is already running there, a firewall rejects these ports",
			"%s refuses TCP %s, and no preflight responded there within %v", node, strings.Join(closed, ", "), in.Listen)
	}
}

func (r *reachability) silence(in *Input, node string, ports []string, all bool) {
	text := fmt.Sprintf("%s (%s) did not respond on TCP %s within %v", node, in.hostOf(node), strings.Join(ports, ", "), dialTimeout)
	open := fmt.Sprintf("open these ports between the nodes, in both directions (nft list ruleset shows the rules of %s)", node)
	switch {
	case !all:
		r.fault(open, "%s, but did on other ports: a firewall drops the packets", text)
	case in.reported(node) == present:
		r.fault(open, "%s, but its agent reports to Consul: a firewall or the network drops the packets", text)
	case in.reported(node) == gone:
		r.gone = append(r.gone, text+", and its agent is offline")
	case in.Unattended:
		r.gone = append(r.gone, text+"; the node is down, or a firewall drops the packets")
	default:
		r.fault(open+"; or start the node if it is down", "%s: a firewall drops the packets, or the node is down", text)
	}
}

func (r *reachability) fault(do, format string, args ...any) {
	r.bad, r.do = append(r.bad, fmt.Sprintf(format, args...)), do
}

// sum summarizes the responses and what they imply.
func (r reachability) sum() string {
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
		switch n := r.counts[p.answer]; n {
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
	unanswered presence = iota
	present
	gone
)

func (in *Input) reported(node string) presence {
	if in.State == nil {
		return unanswered
	}
	r, found := in.State.Reports[node]
	switch {
	case !found:
		return unanswered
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
