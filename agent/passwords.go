package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Timeout and retry interval for fetching a newer secret, which blocks the main loop.
const (
	secretTimeout = 2 * time.Second
	secretRetry   = 3 * time.Second
)

// groupSecret holds a group's decrypted passwords.
type groupSecret struct {
	state.Passwords
	// failedAt and failure are the time and error of the last failed fetch.
	failedAt time.Time
	failure  string
	// onDisk is set if Consul has not been queried since loading from disk. stripped is set if a
	// fetch failed with errStripped.
	onDisk, stripped bool
}

var (
	errStripped = errors.New("the secret in Consul has lost its certificates or users, probably because a coordinator of an older " +
		"release wrote it; upgrade redfleet on all coordinators")
	errNotNewer = errors.New("the secret in Consul is no more complete than the local copy")
)

// password returns the group's password at the goal's version, or the previous password until that
// is available. The encrypted secret is cached on disk, so a restart does not need Consul.
func (a *agent) password(ctx context.Context, g fleet.InstanceGoal) (secret.Password, error) {
	s := a.passwords[g.GroupID]
	if s.Version == 0 {
		var err error
		s.Passwords, err = a.store.Passwords(a.key, g)
		s.onDisk = s.Version > 0
		if s.Version == 0 && (err == nil || errors.Is(err, secret.ErrWrongKey)) { // the key was rotated while the agent was down
			var unfetched error
			s.Passwords, unfetched = a.fetchSecret(ctx, g, fleet.Secret{})
			if unfetched == nil || err == nil {
				err = unfetched
			}
		}
		if err != nil {
			return secret.Password{}, err
		}
	}
	if (s.Version < g.SecretVersion || s.Version == g.SecretVersion && a.secretIncomplete(g, s)) &&
		a.now().Sub(s.failedAt) > secretRetry {
		s = a.refreshSecret(ctx, g, s)
	}
	a.passwords[g.GroupID] = s
	return s.Shown, nil
}

// secretIncomplete reports whether an older agent may have stored the secret without its TLS or user fields.
// Goals do not mention users, so a changed secret without any is fetched once, when Consul is known
// to be reachable.
func (a *agent) secretIncomplete(g fleet.InstanceGoal, s groupSecret) bool {
	return s.TLS == nil && g.TLS.Certified() || s.onDisk && s.Users == nil && s.Changed > 0 && a.updates.get().goal.present
}

func (a *agent) refreshSecret(ctx context.Context, g fleet.InstanceGoal, s groupSecret) groupSecret {
	ctx, cancel := context.WithTimeout(ctx, secretTimeout)
	defer cancel()
	next, err := a.fetchSecret(ctx, g, s.Secret)
	s.onDisk = false
	if errors.Is(err, errNotNewer) && !a.secretIncomplete(g, s) {
		return s
	}
	if err == nil {
		next.Issuer = s.Issuer.Follow(next.Issuer)
		return groupSecret{Passwords: next}
	}
	if err.Error() != s.failure {
		a.log.WithError(err).Warnf("group %s keeps using version %d of its secret", g.Group, s.Version)
	}
	s.failedAt, s.failure, s.stripped = a.now(), err.Error(), s.stripped || errors.Is(err, errStripped)
	return s
}

// fetchSecret reads the group's secret from Consul and stores it, unless it cannot be decrypted or
// lacks parts of had.
func (a *agent) fetchSecret(ctx context.Context, g fleet.InstanceGoal, had fleet.Secret) (none state.Passwords, err error) {
	key := a.keys.Secret(g.Group)
	e, found, err := a.client.Get(ctx, key)
	if err != nil {
		return none, fmt.Errorf("cannot read the secret of group %s: %w", g.Group, err)
	}
	if !found {
		return none, fmt.Errorf("Consul has no secret for group %s", g.Group)
	}
	sec, err := records.Decode[fleet.Secret](key, e.Value)
	if err != nil {
		return none, err
	}
	if sec.GroupID != g.GroupID || sec.Version < g.SecretVersion {
		return none, fmt.Errorf("the secret in Consul is version %d of group %s, but the goal requires version %d of %s",
			sec.Version, sec.GroupID, g.SecretVersion, g.GroupID)
	}
	if sec.Lacks(had) {
		return none, errStripped
	}
	if sec.Version == had.Version && !had.Lacks(sec) {
		return none, errNotNewer
	}
	p, err := state.OpenSecret(a.key, sec)
	if err != nil {
		return none, err
	}
	if err := a.effects.Do(ctx, LabelSecret, func(context.Context) error { return a.store.SaveSecret(sec) }); err != nil {
		return none, err
	}
	return p, nil
}

// credentials returns the credentials that a step needs besides the group's password.
func (a *agent) credentials(g fleet.InstanceGoal) apply.Rotated {
	return apply.RotatedBy(a.passwords[g.GroupID].Passwords)
}

// checkPasswords adds the password rotation facts to s.
func (a *agent) checkPasswords(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	s.Facts.Passwords = converge.Passwords{
		Changed: a.passwords[g.GroupID].Changed, Refused: errors.Is(s.Err, redis.ErrAuth),
		FailsOver: s.Sentinel != nil && s.Sentinel.Master.Has("failover_in_progress"),
		Separate:  a.passwords[g.GroupID].Sentinel != "",
	}
	a.watchLogins(ctx, g, *s)
	a.checkUsers(ctx, g, s)
}

// secretVersion returns the secret version applied to the instance. Rotations wait on it.
func (a *agent) secretVersion(g fleet.InstanceGoal, s observe.Seen) int {
	if converge.HasPasswords(&g, s.Facts) && s.Facts.Passwords.Changed == a.passwords[g.GroupID].Changed {
		return a.passwords[g.GroupID].Version
	}
	return max(1, s.Facts.Memory.Passwords)
}

// newerSecret returns a secret that Consul lost in a snapshot restore or holds only partly, or nil.
// The coordinator recovers such secrets one at a time.
func (a *agent) newerSecret() *fleet.Secret {
	for _, g := range a.goal.Instances {
		if s := a.passwords[g.GroupID]; g.Assigned == fleet.Running && (s.Version > g.SecretVersion || s.stripped) {
			return &s.Secret
		}
	}
	return nil
}
