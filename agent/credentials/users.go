// Package credentials keeps the certificates, ACL users and passwords of the node's instances current.
//
// CertificateRenewer renews certificates and reports which one each instance presents. UserChecker detects manual changes
// of users, validates proposed ones, and reports the logins that fail after a rotation.
package credentials

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/engines"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// usersCheckInterval is the interval between user drift checks, and between retries of a validation.
const usersCheckInterval = 5 * time.Second

// maxReported limits the manual changes in an instance's report.
const maxReported = 5

// UserChecker runs the checks. Only the agent's main loop may use it.
type UserChecker struct {
	Node, DataDir string
	Applier       *apply.Applier
	Observer      *observe.Observer
	Engines       *engines.Inventory
	Secrets       *secrets.Cache
	UpdateMemory  instance.UpdateMemory
	Log           logrus.FieldLogger
	Now           func() time.Time
	Report        func(fleet.Event)

	users  instance.Map[usersCheck]
	logins instance.Map[failedLogins]
}

// Check adds the facts about passwords and users to s.
func (c *UserChecker) Check(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	s.Facts.Passwords = converge.Passwords{
		Changed: c.Secrets.Of(g).Changed, Refused: errors.Is(s.Err, redis.ErrAuth),
		FailsOver: s.Sentinel != nil && s.Sentinel.Master.Has("failover_in_progress"),
		Separate:  c.Secrets.Of(g).Sentinel != "",
	}
	c.watchLogins(ctx, g, *s)
	c.checkUsers(ctx, g, s)
}

// AddTo adds the results to an instance's report.
func (c *UserChecker) AddTo(r *fleet.InstanceReport) {
	hosts := c.logins.Of(r.ID).hosts
	r.FailedLogins = hosts[:min(len(hosts), maxLoginsReported)]
	if u := c.users.Of(r.ID).UsersReport; u.Validated != 0 || len(u.ManualChanges) > 0 {
		r.Users = &u
	}
}

// usersCheck caches the checks of an instance's ACL users.
type usersCheck struct {
	fleet.UsersReport
	// key identifies the secret version and process of the last comparison.
	key                  string
	comparedAt, failedAt time.Time
	rewrite              rulesRewrite
}

// checkUsers detects manual ACL changes and validates proposed users with the engine.
func (c *UserChecker) checkUsers(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	u, all := c.users.Of(g.ID), c.Secrets.Of(g).Users
	if all == nil || g.Assigned != fleet.Running {
		*u = usersCheck{}
		return
	}
	if s.Info != nil && all.Open != "" {
		s.Info.PasswordOK = true // no password is expected
	}
	if s.Unmoved {
		c.checkUnmovedUsers(ctx, g, s)
		return
	}
	if g.Kind == fleet.KindRedis && s.Facts.Problem == "" {
		c.checkDeniedWrites(ctx, g, s, all.UserList())
	}
	getsPermissions := all.Own != fleet.NoOwnUsers || g.Topology == fleet.Cluster && len(all.All) > 0
	if g.Kind == fleet.KindRedis && getsPermissions && s.Facts.Memory.Rights < redis.PermissionsVersion {
		s.Facts.Memory.PasswordsOf = "" // an earlier release set the users, so they are set again as for a new process
	}
	m := s.Facts.Memory
	if u.Validated != all.Proposal && c.Now().Sub(u.failedAt) >= usersCheckInterval {
		refused, err := c.validateUsers(ctx, g, *s, all.Proposed, all.NextDefault)
		if err == nil {
			u.Validated, u.Refused = all.Proposal, refused
		} else {
			u.failedAt = c.Now()
			c.Log.WithError(err).Warnf("cannot validate the proposed users of group %s yet", g.Group)
		}
	}
	of := fmt.Sprint(m.Passwords, m.PasswordsOf)
	switch settled := m.Passwords == c.Secrets.Of(g).Changed && m.PasswordsOf == s.Facts.Unit.Invocation; {
	case !settled || !all.UserList().Any() || s.Info == nil && s.Sentinel == nil:
		u.ManualChanges, u.key = nil, ""
	case u.key != of || c.Now().Sub(u.comparedAt) >= usersCheckInterval:
		if live, err := c.liveUsers(ctx, g); err == nil { // the next poll reports an unresponsive instance
			found, revertible := apply.AppliedUsers(m.Users).ManualChanges(live)
			u.ManualChanges, u.key, u.comparedAt = found[:min(len(found), maxReported)], of, c.Now()
			s.Facts.Passwords.SetBack = revertible && g.OnDrift == fleet.OnDriftRevert
		}
	}
}

func (c *UserChecker) liveUsers(ctx context.Context, g fleet.InstanceGoal) (map[string]string, error) {
	server, sentinel := c.Observer.Connections(g.ID)
	if g.Kind == fleet.KindSentinel {
		return sentinel.Users(ctx)
	}
	return server.Users(ctx)
}

// validateUsers validates proposed users with the engine of the instance's next start, and returns the
// reason for a rejection. It changes nothing.
func (c *UserChecker) validateUsers(
	ctx context.Context, g fleet.InstanceGoal, s observe.Seen, proposed []fleet.UserSpec, rules fleet.DefaultRules,
) (string, error) {
	if g.Kind == fleet.KindSentinel {
		rules = nil
	}
	if len(proposed) == 0 && rules == nil {
		return "", nil
	}
	if s.Info != nil {
		c.Engines.IsInstalled(ctx, g, s.Info.Version) // redetects the engines on a mismatch
	}
	e, found := c.Applier.Engine(g)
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

// ReportReverted records that users were reverted, and forces a new comparison.
func (c *UserChecker) ReportReverted(g fleet.InstanceGoal, why string) {
	u := c.users.Of(g.ID)
	c.Report(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s had its users reverted: %s", g.ID, c.Node, strings.Join(u.ManualChanges, "; ")), Why: why})
	u.key = ""
}

// checkUnmovedUsers detects ACL changes on an instance under its old unit, which its move would undo.
func (c *UserChecker) checkUnmovedUsers(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.Info != nil { // it may still replicate as one of the users, which the adoption checked
		s.Info.MasterAuthOK = true
	}
	u := c.users.Of(g.ID)
	if s.Info == nil && s.Sentinel == nil || c.Now().Sub(u.comparedAt) < usersCheckInterval {
		return
	}
	if live, err := c.liveUsers(ctx, g); err == nil { // the next poll reports an unresponsive instance
		found := apply.Target{Goal: g, Rotated: c.Secrets.Credentials(g)}.ChangedSinceAdoption(live)
		u.ManualChanges, u.comparedAt = found[:min(len(found), maxReported)], c.Now()
	}
}
