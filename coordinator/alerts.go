package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/alerts"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

const (
	// proxiesMaxAge is how long the reports of the proxies are reused, and noProxiesMaxAge the finding that there are none.
	proxiesMaxAge, noProxiesMaxAge = time.Second, 30 * time.Second
	// maxRecordedAlerts keeps the record within Consul's limit for a value.
	maxRecordedAlerts = 1500
)

// alerting is a term's state of the alerts.
type alerting struct {
	// tracker is nil until the first assessment.
	tracker *alerts.Tracker
	// proxies are the reports as of proxiesAt.
	proxies   map[string]fleet.ProxyRecord
	proxiesAt time.Time
}

// alertEvents updates the alerts from the assessments of a pass, and returns the events of those that start or end.
func (t *term) alertEvents(ctx context.Context, state fleet.State, groups []fleet.Assessment) []fleet.Event {
	a := &t.alerting
	if a.tracker == nil {
		a.tracker = alerts.NewTracker(t.fleet, state.Alerts)
	}
	maxAge := proxiesMaxAge
	if len(a.proxies) == 0 {
		maxAge = noProxiesMaxAge
	}
	if t.now().Sub(a.proxiesAt) >= maxAge {
		read, err := records.WithProxies(ctx, t.client, t.fleet, state)
		if err != nil {
			t.log.WithError(err).Warn("cannot read the reports of the proxies, so their alerts may be outdated")
		} else {
			a.proxies, a.proxiesAt = read.Proxies, t.now()
		}
	}
	state.Proxies, state.Leader = a.proxies, &t.name // the mirror does not keep the lease current
	problems := assess.Problems(state, fleetstatus.WithProxies(state, groups))
	if t.consulHealth != nil {
		problems = append(problems, assess.ConsulProblems(t.consulHealth(), t.name)...)
	}
	return a.tracker.Update(problems, t.now())
}

// writeAlerts records the firing alerts if they have changed. Their events come first, so that a crash can repeat a
// message but not lose it.
func (t *term) writeAlerts(ctx context.Context, state fleet.State) error {
	if t.alerting.tracker == nil || t.halted != "" || state.Control == nil || len(t.events.pending) > 0 {
		return nil
	}
	firing := t.alerting.tracker.Firing()
	firing = firing[:min(len(firing), maxRecordedAlerts)]
	if slices.Equal(firing, state.Alerts) {
		return nil
	}
	b, err := records.Encode(fleet.AlertRecord{Format: fleet.Format, Firing: firing})
	if err != nil {
		return err
	}
	return t.writeLabeled(ctx, LabelEvents, []consul.Op{consul.Set(t.keys.Alerts(), b)})
}
