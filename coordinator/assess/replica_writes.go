package assess

import (
	"fmt"
	"strings"
)

// replicaWriteWarnings warns of clients that keep writing to replicas. That fails no check, because the group is healthy. It
// names no client, because viewers can read the status.
func (v *view) replicaWriteWarnings() []string {
	var nodes []string
	for _, m := range live(v.servers) {
		if m.inst.Redis != nil && m.inst.Redis.RejectsWrites {
			nodes = append(nodes, m.node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("clients keep writing to the replica on %s, and got READONLY errors within the last minute; make "+
		"them, or their load balancer, reconnect to the master. To list them: redfleet clients %s",
		strings.Join(nodes, " and "), v.g.Name)}
}
