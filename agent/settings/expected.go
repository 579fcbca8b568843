package settings

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/tuning"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// serverDrift compares a running server with its rendered configuration. Template errors are left for the
// next start to report.
func (k *Checker) serverDrift(
	ctx context.Context, g fleet.InstanceGoal, s observe.Seen, password secret.Password,
) []fleet.Drifted {
	if s.Info == nil || s.Info.Loading || s.Unmoved || !k.Engines.IsInstalled(ctx, g, s.Info.Version) {
		return nil
	}
	e := k.expected.Of(g.ID)
	if e.values == nil || e.partial && k.Now().Sub(e.at) > e.wait && k.Now().Sub(k.expectedAt) > expectationBackoff {
		k.expectedAt = k.Now()
		values, err := k.Applier.Expected(ctx, apply.Target{Goal: g, Rotated: k.Secrets.Credentials(g), Password: password})
		if values == nil {
			return nil
		}
		if err != nil {
			k.Log.WithError(err).Warnf("cannot determine the expected settings of %s from the spec", g.ID)
		}
		k.warnOfUnclassified(g, values)
		*e = expectation{values: values, at: k.Now(), partial: err != nil, wait: max(expectationBackoff, 2*e.wait)}
	}
	if e.values["tls-auth-clients"] != "" { // it comes from the secret, which can arrive after the goal
		e.values["tls-auth-clients"] = k.Secrets.Of(g).Issuer.AuthClients()
	}
	if s.Facts.Memory.NoElections { // the agent itself has set cluster-replica-no-failover
		k.Observer.ResetDrift(g.ID)
		return nil
	}
	return withoutClosure(g, s, withoutSite(s, k.Observer.Drift(ctx, g.ID, e.values)))
}

// expectation holds a server's expected CONFIG GET values. It is partial if the engine query
// failed, as on a busy node.
type expectation struct {
	values  map[string]string
	at      time.Time
	partial bool
	wait    time.Duration
}

// expectationBackoff is the initial backoff for a partial expectation, doubled on each retry. It is also
// the minimum interval between any two retries, which block the loop.
const expectationBackoff = time.Minute

// withoutClosure removes a closure's directives from the drift, so that they are neither reported nor reverted.
func withoutClosure(g fleet.InstanceGoal, s observe.Seen, drift []fleet.Drifted) []fleet.Drifted {
	if !apply.ClosurePhase(g, s.Facts.Memory).Closes() {
		return drift
	}
	return slices.DeleteFunc(slices.Clone(drift), func(d fleet.Drifted) bool { return apply.IsClosureDirective(d.Name) })
}

// withoutSite removes from drift the settings that the agent changes on a detached server.
func withoutSite(s observe.Seen, drift []fleet.Drifted) []fleet.Drifted {
	if s.Facts.Site != nil && s.Facts.Site.Self.Frozen {
		return nil
	}
	if !s.Facts.Detached() {
		return drift
	}
	return slices.DeleteFunc(slices.Clone(drift), func(d fleet.Drifted) bool {
		return slices.Contains([]string{"replica-announce-ip", "masteruser", "cluster-enabled"}, redisconf.Canonical(d.Name))
	})
}

// withoutOwnChanges removes the temporary settings from a server's drift, and applies the defaults that it predates.
func (k *Checker) withoutOwnChanges(ctx context.Context, g fleet.InstanceGoal, s observe.Seen, drift []fleet.Drifted) []fleet.Drifted {
	return slices.DeleteFunc(slices.Clone(drift), func(d fleet.Drifted) bool {
		if d.Name == "appendonly" {
			return s.Facts.Memory.LoadedAOF || s.Facts.Memory.LoadedRDB
		}
		if d.Name == redis.ServeStale {
			return s.Facts.Memory.AwaitsData
		}
		names := tuning.Names()
		if i := slices.Index(names[:], d.Name); i >= 0 {
			return s.Facts.Memory.Tuned[i].Has(d.Is)
		}
		if !k.Applier.IsNewDefault(&g, d) {
			return false
		}
		server, _ := k.Observer.Connections(g.ID)
		_, _ = k.Applier.SetBack(ctx, d, apply.Target{Goal: g, Redis: server}) // the next poll repeats it
		k.Observer.ResetDrift(g.ID)
		return true
	})
}
