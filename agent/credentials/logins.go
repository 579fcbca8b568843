package credentials

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// loginWatchPeriod is how long failed logins are monitored after a rotation. An authenticated client
	// fails only when it reconnects.
	loginWatchPeriod = 24 * time.Hour
	// Per-instance limits on the hosts named in events and in the report.
	maxLoginEvents, maxLoginsReported = 10, 4
)

// failedLogins tracks an instance's failed logins since a password was removed.
type failedLogins struct {
	hosts     []string
	checkedAt time.Time
}

// watchLogins records one event per host that fails to log in after a rotation.
func (c *UserChecker) watchLogins(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	l := c.logins.Of(g.ID)
	secret, m, now := c.Secrets.Of(g), s.Facts.Memory, c.Now()
	rotated := secret.Changed != 0 && (secret.Users == nil || secret.Users.Change != secret.Changed)
	if !rotated || secret.Second() != "" || m.Passwords != secret.Changed ||
		now.Sub(time.Unix(m.PasswordsAt, 0)) > loginWatchPeriod {
		*l = failedLogins{}
		return
	}
	if l.checkedAt.IsZero() {
		l.checkedAt = now
		return
	}
	var hosts []string
	switch server, sentinel := c.Observer.Connections(g.ID); {
	case len(l.hosts) >= maxLoginEvents:
	case s.Info != nil:
		hosts, _ = server.FailedLogins(ctx, now.Sub(l.checkedAt)) // the next poll reports an unresponsive server
	case s.Sentinel != nil:
		hosts, _ = sentinel.FailedLogins(ctx, now.Sub(l.checkedAt))
	}
	for _, host := range hosts {
		if !slices.Contains(l.hosts, host) {
			l.hosts = append(l.hosts, host)
			c.Report(fleet.Event{Group: g.Group, What: fmt.Sprintf("a login from %s to %s on %s failed", host, g.ID, c.Node),
				Why: "a password of the group was rotated, and a client on that host may still use the old one"})
		}
	}
	l.checkedAt = now
}
