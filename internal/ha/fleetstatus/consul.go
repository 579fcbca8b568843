package fleetstatus

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

const withoutConsul = "without Consul, synchronous groups cannot fail over and nothing can be changed"

// ConsulSummary says how many more servers Consul can lose.
func ConsulSummary(h fleet.ConsulHealth) string {
	text := fmt.Sprintf("%d of %s healthy; it can lose %d more",
		len(h.Servers)-len(h.Failed()), text.Count(len(h.Servers), "server"), h.CanLose)
	if !h.RaftChecked {
		text += " (Raft not checked: that needs `operator read`)"
	}
	return text
}

// ConsulWarnings returns what an operator should fix in Consul, whose health may be unknown.
func ConsulWarnings(h *fleet.ConsulHealth) (lines []string) {
	if h == nil {
		return nil
	}
	lines = failedServers(*h)
	if h.Degraded() && h.CanLose == 0 {
		lines = append(lines, "Consul cannot lose another server; "+withoutConsul)
	}
	if c := h.Certificate; c != nil && c.Soon {
		lines = append(lines, fmt.Sprintf("the certificate %q for Consul expires on %s; renew it before then",
			c.Name, c.Ends.UTC().Format(time.DateOnly)))
	}
	return lines
}

func failedServers(h fleet.ConsulHealth) (lines []string) {
	for _, s := range h.Failed() {
		problem := "is down"
		if s.Alive {
			problem = "is running but not in sync; check its disk space and its log"
		}
		lines = append(lines, "the Consul server "+s.Name+" "+problem)
	}
	return lines
}

// ConsulWithout describes what shutting node down means for Consul. Other drained nodes count as down. refuse is set if
// another server has failed and Consul needs this node's for its quorum.
func ConsulWithout(h fleet.ConsulHealth, state fleet.State, node string) (lines []string, refuse bool) {
	lost := healthyServersOn(h, state, node)
	if lost == 0 {
		return ConsulWarnings(&h), false
	}
	lines = failedServers(h)
	for _, other := range state.KnownNodes() {
		if n := healthyServersOn(h, state, other); n > 0 && other != node && state.Drained(other) {
			lost += n
			lines = append(lines, other+" runs a Consul server and is drained")
		}
	}
	if lost > h.CanLose {
		return append(lines, "Consul needs the server on "+node+" for its quorum; "+withoutConsul), len(h.Failed()) > 0
	}
	left := fmt.Sprintf("%s runs a Consul server; while it is down, Consul can lose %d more", node, h.CanLose-lost)
	return append(lines, left), false
}

// healthyServersOn matches by address or by host name, because a node may use another of either for Consul.
func healthyServersOn(h fleet.ConsulHealth, state fleet.State, node string) (n int) {
	for _, s := range h.Servers {
		host, _, _ := strings.Cut(s.Name, ".")
		if s.Healthy && (strings.EqualFold(host, node) || s.Address == state.Reports[node].Report.Address) {
			n++
		}
	}
	return n
}
