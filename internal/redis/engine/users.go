package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ValidateUsers validates each group's users against the engine, and returns one Verdict for each group. Problem paths
// start with "user[n]" or "default_user". If the engine cannot be queried, it returns an error and the verdicts up to
// that group.
func (e Engine) ValidateUsers(ctx context.Context, groups ...fleet.GroupSpec) ([]Verdict, error) {
	out := make([]Verdict, len(groups))
	if !fleet.HasUsers(e.Version.String()) {
		for i := range out {
			out[i].Problems = []fleet.Problem{{Path: "user[0]", Message: e.String() + " cannot block an application's commands " +
				"to a sentinel or grant read-only access to keys; users need Redis 7.0 or Valkey"}}
			if len(groups[i].Users) == 0 {
				out[i].Problems[0] = fleet.Problem{Path: "default_user", Message: "rules for the default user need Redis 7.0 or Valkey, not " + e.String()}
			}
		}
		return out, nil
	}
	for next := 0; next < len(groups) && e.Model == nil; { // a model has no binary to query
		modules := groups[next].Modules // rules can name their commands
		loaded, err := e.WithModules(modules)
		if err != nil {
			return out[:next], err
		}
		err = loaded.withProbeServer(ctx, nil, func(ctx context.Context, client *redis.Client) error {
			known, err := client.ConfigGet(ctx, fleet.CertificateLogin).Result()
			// Groups share a server only briefly, so that each has most of its time limit.
			for began := time.Now(); err == nil && next < len(groups) && time.Since(began) < probeTimeout/10 &&
				slices.Equal(groups[next].Modules, modules); {
				if out[next], err = e.validateUsers(ctx, client, groups[next], len(known) > 0); err == nil {
					next++
				}
			}
			return err
		})
		if err != nil {
			return out[:next], fmt.Errorf("cannot validate these users with %s: %w", e, err)
		}
	}
	return out, nil
}

// validateUsers validates one group's users, and deletes each from the server afterwards.
func (e Engine) validateUsers(
	ctx context.Context, client *redis.Client, g fleet.GroupSpec, hasCertificateLogin bool,
) (v Verdict, err error) {
	for i, u := range g.Users {
		at := fmt.Sprintf("user[%d]", i)
		if u.Certificate && !hasCertificateLogin {
			v.Problems = append(v.Problems, fleet.Problem{Path: at + ".certificate", Message: e.String() +
				" does not support certificate login, which needs Redis 8.6 or Valkey 9.0 built with TLS; give the user a password"})
		}
		err = errors.Join(err, e.validateUser(ctx, client, at, u, g.Topology, &v), client.ACLDelUser(ctx, u.Name).Err())
	}
	if g.DefaultRules() != nil {
		u, its := fleet.UserSpec{Name: string(fleet.ForAdmin), Commands: g.DefaultUser.Commands}, Verdict{}
		err = errors.Join(err, e.validateUser(ctx, client, "default_user", u, "", &its), client.ACLDelUser(ctx, u.Name).Err())
		v.Problems = append(v.Problems, its.Problems...) // the warnings are for users without the group password
	}
	return v, err
}

// validateUser applies u's ACL rules one at a time, to report each rejected rule.
func (e Engine) validateUser(ctx context.Context, client *redis.Client, at string, u fleet.UserSpec, topology fleet.Topology, v *Verdict) error {
	for _, list := range []struct {
		key   string
		rules []string
	}{{"keys", u.Keys}, {"channels", u.Channels}, {"commands", u.Commands}} {
		for n, entry := range list.rules {
			for _, rule := range strings.Fields(entry) {
				var refused redis.Error
				if err := client.Do(ctx, "ACL", "SETUSER", u.Name, rule).Err(); errors.As(err, &refused) {
					why := strings.TrimPrefix(refused.Error(), "ERR Error in ACL SETUSER modifier '"+rule+"': ")
					v.Problems = append(v.Problems, fleet.Problem{Path: fmt.Sprintf("%s.%s[%d]", at, list.key, n), Message: fmt.Sprintf("%s refuses %q: %s", e, rule, why)})
				} else if err != nil {
					return err
				}
			}
		}
	}
	if guard := u.SentinelChannelGuard(); guard != nil {
		if err := client.ACLSetUser(ctx, u.Name, guard...).Err(); err != nil {
			return err
		}
	}
	may := func(args ...any) bool {
		return client.Do(ctx, append([]any{"ACL", "DRYRUN", u.Name}, args...)...).Val() == "OK"
	}
	warn := func(text string) {
		v.Warnings = append(v.Warnings, fleet.Problem{Path: at + ".commands", Message: fmt.Sprintf("user %q %s", u.Name, text)})
	}
	if may("CONFIG", "GET", "requirepass") || may("CONFIG", "SET", "requirepass", "x") || may("ACL", "SETUSER", u.Name) {
		warn(`may run CONFIG or ACL SETUSER, which lets it gain any permission; add "-@admin" at the end of its commands`)
	}
	if topology == fleet.Sentinel && may("PUBLISH", "__sentinel__:hello", "x") {
		warn(`may publish on __sentinel__:hello, which lets it point the sentinels to another master; allow only the channels that it needs, such as "&app:*"`)
	}
	if topology == fleet.Cluster && !may("CLUSTER", "SLOTS") && !may("CLUSTER", "SHARDS") && !may("CLUSTER", "NODES") {
		warn(`may not query the slot map, which cluster clients do first; add "+cluster|slots", "+cluster|shards" and "+cluster|nodes"`)
	}
	return nil
}
