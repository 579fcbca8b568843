package notify

import (
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/alerts"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/packaging/prometheus"
)

// reportOutage sends the start and the end of the alert for an unreachable Consul, where no event can be stored. The
// receiver's last sender calls it after losing the lock. It returns once Consul responds.
func (r *receiver) reportOutage(ctx context.Context) {
	name := "Redfleet" + string(assess.ConsulAway)
	rule := prometheus.Rules()[name]
	alert := prometheus.Describe(r.Config.Fleet, fleet.Alert{Name: name, Severity: rule.Severity, Since: time.Now()})
	alert.Summary = "coordinator " + r.Config.Name + " cannot reach Consul" // it cannot know about the others
	started := false
	for r.consulIsAway(ctx) && ctxtime.Sleep(ctx, r.limits.firstWait) == nil {
		if !started && time.Since(alert.Since) >= rule.For {
			started = true
			r.sendDirectly(ctx, alerts.Started(alert, time.Now()))
		}
	}
	if started {
		r.sendDirectly(ctx, alerts.Ended(alert, time.Now()))
	}
}

// sendDirectly delivers an event that is not in the history, with the usual filters and retries.
func (r *receiver) sendDirectly(ctx context.Context, e fleet.Event) {
	e.Who = r.Config.Name
	m, a := message{ID: ulid.Make().String(), Fleet: r.Config.Fleet, Event: e}, newAttempts(r.limits)
	for again := r.queue.wants(e); again && ctx.Err() == nil; {
		err := r.target.send(ctx, m)
		if err == nil {
			return
		}
		var wait time.Duration
		wait, again = a.recordFailure(err, time.Now())
		r.Log.WithError(err).Warn("cannot deliver an alert about Consul")
		_ = ctxtime.Sleep(ctx, wait) // the loop checks ctx
	}
}

func (r *receiver) consulIsAway(ctx context.Context) bool {
	_, _, err := r.client.Get(ctx, r.note)
	return errors.Is(err, consul.ErrUnavailable)
}
