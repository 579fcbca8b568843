package endpoints

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/report"
	"github.com/redfleet/redfleet/internal/fleet"
)

// stuckAfter is how long a pass may take before the agent counts as stuck. A pass never waits for a load or a sync.
const stuckAfter = time.Minute

// Probes holds the result of the last pass for /live and /ready. It is shared with the HTTP server.
type Probes struct {
	// InSyncSetHas reports whether a local replica is in its group's in-sync set.
	InSyncSetHas func(fleet.InstanceID) bool
	Now          func() time.Time

	last atomic.Pointer[probeResult]
}

type probeResult struct {
	at time.Time
	// unready is why the node is not ready, or "".
	unready string
}

// Handle serves /live, which passes while the main loop runs, and /ready, which also needs serving instances.
func (p *Probes) Handle(mux *http.ServeMux) {
	p.last.Store(&probeResult{p.Now(), "the agent is starting"})
	probe := func(readiness bool) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			last := p.last.Load()
			switch age := p.Now().Sub(last.at); {
			case age > stuckAfter:
				http.Error(w, fmt.Sprintf("the agent has been stuck for %s", age.Round(time.Second)), http.StatusServiceUnavailable)
			case readiness && last.unready != "":
				http.Error(w, last.unready, http.StatusServiceUnavailable)
			default:
				fmt.Fprintln(w, "ok")
			}
		}
	}
	mux.Handle("GET /live", probe(false))
	mux.Handle("GET /ready", probe(true))
}

// Update records the result of a pass.
func (p *Probes) Update(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen) {
	p.last.Store(&probeResult{p.Now(), p.whyUnready(goal, seen)})
}

// whyUnready returns "" if every assigned server is a master or a replica in sync, and the reason otherwise. A node
// without servers is ready when its sentinels respond.
func (p *Probes) whyUnready(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen) string {
	if goal == nil {
		return "the node has no goal yet"
	}
	reason := "no instance is running"
	for _, g := range goal.Instances {
		switch s := seen[g.ID]; {
		case g.Assigned != fleet.Running, g.Kind == fleet.KindSentinel && s.Sentinel == nil:
			continue
		case g.Kind == fleet.KindSentinel:
		case s.Info == nil:
			return string(g.ID) + " is not responding"
		case s.Info.Loading:
			return string(g.ID) + " is loading its data"
		case s.Info.Role != fleet.RoleMaster && !s.Info.LinkUp:
			return string(g.ID) + " is not in sync with its master"
		case report.AOFIncomplete(g, s):
			return string(g.ID) + " is still writing its append-only file"
		case s.Info.Role != fleet.RoleMaster && g.Synchronous > 0 && !p.InSyncSetHas(g.ID): // or a drain could evict another member
			return string(g.ID) + " is not in the in-sync set"
		}
		reason = ""
	}
	return reason
}
