package agent

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// serverDrift compares a running server with its rendered configuration. Template errors are left for the
// next start to report.
func (a *agent) serverDrift(
	ctx context.Context, g fleet.InstanceGoal, s observe.Seen, password secret.Password,
) []fleet.Drifted {
	if s.Info == nil || s.Info.Loading || s.Unmoved || !a.engines.IsInstalled(ctx, g, s.Info.Version) {
		return nil
	}
	e := &a.instances.of(g.ID).expected
	if e.values == nil || e.partial && a.now().Sub(e.at) > e.wait && a.now().Sub(a.expectedAt) > expectationBackoff {
		a.expectedAt = a.now()
		values, err := a.applier.Expected(ctx, apply.Target{Goal: g, Rotated: a.secrets.Credentials(g), Password: password})
		if values == nil {
			return nil
		}
		if err != nil {
			a.log.WithError(err).Warnf("cannot determine the expected settings of %s from the spec", g.ID)
		}
		a.warnOfUnclassified(g, values)
		*e = expectation{values: values, at: a.now(), partial: err != nil, wait: max(expectationBackoff, 2*e.wait)}
	}
	if e.values["tls-auth-clients"] != "" { // it comes from the secret, which can arrive after the goal
		e.values["tls-auth-clients"] = a.secrets.Of(g).Issuer.AuthClients()
	}
	if s.Facts.Memory.NoElections { // the agent itself has set cluster-replica-no-failover
		a.observer.ResetDrift(g.ID)
		return nil
	}
	return withoutClosure(g, s, withoutSite(s, a.observer.Drift(ctx, g.ID, e.values)))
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
