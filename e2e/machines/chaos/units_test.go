//go:build e2e

package chaos

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/history"
)

// Units that belong to no group.
const (
	agentUnit       = "redfleet-agent.service"
	coordinatorUnit = "redfleet-coordinator.service"
	proxyUnit       = "redfleet-proxy.service"
	consulUnit      = "consul.service"
)

// sampleUnits records the state of the redfleet and Consul units on running nodes.
func (r *run) sampleUnits(ctx context.Context) error {
	var mu sync.Mutex
	return each(r.Nodes, func(n *machine.Node) error {
		if !n.On() {
			return nil
		}
		argv := []string{"systemctl", "show", "--property=Id,InvocationID,ActiveState", agentUnit, coordinatorUnit, proxyUnit, consulUnit}
		for _, p := range append(r.serversOn(n), r.sentinelsOn(n)...) {
			argv = append(argv, p.unit)
		}
		// systemd may refuse the query during a daemon-reload.
		var at time.Duration
		var out string
		if why := r.await(ctx, 10*time.Second, func() string {
			at = r.now()
			var err error
			if out, err = output(ctx, n, argv...); err != nil {
				return err.Error()
			}
			return ""
		}); why != "" {
			return errors.New(why)
		}
		mu.Lock()
		defer mu.Unlock()
		for block := range strings.SplitSeq(strings.TrimSpace(out), "\n\n") {
			u := history.Unit{Node: n.Name, Time: at}
			active := false
			for line := range strings.Lines(block) {
				switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
				case "Id":
					u.Unit = value
				case "InvocationID":
					u.Run = value
				case "ActiveState":
					active = value == "active"
				}
			}
			if !active {
				u.Run = ""
			}
			r.units = append(r.units, u)
		}
		return nil
	})
}
