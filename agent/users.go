package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// usersCheckInterval is the interval between user drift checks, and between retries of a validation.
const usersCheckInterval = 5 * time.Second

// usersCheck caches the checks of an instance's ACL users.
type usersCheck struct {
	fleet.UsersReport
	// key identifies the secret version and process of the last comparison.
	key                  string
	comparedAt, failedAt time.Time
	rewrite              rulesRewrite
}

// checkUsers detects manual ACL changes and validates proposed users with the engine.
func (a *agent) checkUsers(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	u, all := &a.instances.of(g.ID).users, a.secrets.Of(g).Users
	if all == nil || g.Assigned != fleet.Running {
		*u = usersCheck{}
		return
	}
	if s.Info != nil && all.Open != "" {
		s.Info.PasswordOK = true // no password is expected
	}
	if s.Unmoved {
		a.checkUnmovedUsers(ctx, g, s)
		return
	}
	if g.Kind == fleet.KindRedis && s.Facts.Problem == "" {
		a.checkDeniedWrites(ctx, g, s, all.UserList())
	}
	if g.Kind == fleet.KindRedis && all.Own != fleet.NoOwnUsers && s.Facts.Memory.Rights < redis.PermissionsVersion {
		s.Facts.Memory.PasswordsOf = "" // an earlier release set the users, so they are set again as for a new process
	}
	m := s.Facts.Memory
	if u.Validated != all.Proposal && a.now().Sub(u.failedAt) >= usersCheckInterval {
		refused, err := a.validateUsers(ctx, g, *s, all.Proposed, all.NextDefault)
		if err == nil {
			u.Validated, u.Refused = all.Proposal, refused
		} else {
			u.failedAt = a.now()
			a.log.WithError(err).Warnf("cannot validate the proposed users of group %s yet", g.Group)
		}
	}
	of := fmt.Sprint(m.Passwords, m.PasswordsOf)
	switch settled := m.Passwords == a.secrets.Of(g).Changed && m.PasswordsOf == s.Facts.Unit.Invocation; {
	case !settled || !all.UserList().Any() || s.Info == nil && s.Sentinel == nil:
		u.ManualChanges, u.key = nil, ""
	case u.key != of || a.now().Sub(u.comparedAt) >= usersCheckInterval:
		if live, err := a.liveUsers(ctx, g); err == nil { // the next poll reports an unresponsive instance
			found, revertible := apply.AppliedUsers(m.Users).ManualChanges(live)
			u.ManualChanges, u.key, u.comparedAt = found[:min(len(found), maxDrifted)], of, a.now()
			s.Facts.Passwords.SetBack = revertible && g.OnDrift == fleet.OnDriftRevert
		}
	}
}

func (a *agent) liveUsers(ctx context.Context, g fleet.InstanceGoal) (map[string]string, error) {
	server, sentinel := a.observer.Connections(g.ID)
	if g.Kind == fleet.KindSentinel {
		return sentinel.Users(ctx)
	}
	return server.Users(ctx)
}

// validateUsers validates proposed users with the engine of the instance's next start, and returns the
// reason for a rejection. It changes nothing.
func (a *agent) validateUsers(
	ctx context.Context, g fleet.InstanceGoal, s observe.Seen, proposed []fleet.UserSpec, rules fleet.DefaultRules,
) (string, error) {
	if g.Kind == fleet.KindSentinel {
		rules = nil
	}
	if len(proposed) == 0 && rules == nil {
		return "", nil
	}
	if s.Info != nil {
		a.engines.IsInstalled(ctx, g, s.Info.Version) // redetects the engines on a mismatch
	}
	e, found := a.applier.Engine(g)
	switch {
	case !found:
		return "", fmt.Errorf("%s is not installed", g.EngineSpec())
	case s.Info != nil && fleet.Series(s.Info.Version) != fleet.Series(e.Version.String()):
		return fmt.Sprintf("it runs %s, but only %s is installed to validate the users; first run: redfleet restart %s", s.Info.Version, e, g.Group), nil
	}
	proposed = slices.Clone(proposed)
	for i := 0; g.Kind == fleet.KindSentinel && i < len(proposed); i++ {
		proposed[i].Commands = nil // they apply only to servers, and can be those of a module
	}
	v, err := e.ValidateUsers(ctx, fleet.GroupSpec{Users: proposed, DefaultUser: rules.Spec(), Topology: g.Topology, Modules: g.Config.Modules()})
	if err != nil || len(v[0].Problems) == 0 {
		return "", err
	}
	return v[0].Problems[0].Message, nil
}

// reported returns a copy of the results for the publisher, or nil if there are none.
func (u usersCheck) reported() *fleet.UsersReport {
	if u.Validated != 0 || len(u.ManualChanges) > 0 {
		return &u.UsersReport
	}
	return nil
}

// reportRevertedUsers records that users were reverted, and forces a new comparison.
func (a *agent) reportRevertedUsers(g fleet.InstanceGoal, why string) {
	u := &a.instances.of(g.ID).users
	a.pub.RecordEvent(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s had its users reverted: %s", g.ID, a.cfg.Node, strings.Join(u.ManualChanges, "; ")), Why: why})
	u.key = ""
}

// checkPasswords adds the password rotation facts to s.
func (a *agent) checkPasswords(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	s.Facts.Passwords = converge.Passwords{
		Changed: a.secrets.Of(g).Changed, Refused: errors.Is(s.Err, redis.ErrAuth),
		FailsOver: s.Sentinel != nil && s.Sentinel.Master.Has("failover_in_progress"),
		Separate:  a.secrets.Of(g).Sentinel != "",
	}
	a.watchLogins(ctx, g, *s)
	a.checkUsers(ctx, g, s)
}
