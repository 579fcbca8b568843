package security

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// proxyUpdateTimeout limits the wait for proxies, because one that has died counts as alive until its session expires.
const proxyUpdateTimeout = 10 * time.Second

var errProxiesUpdated = errors.New("all proxies have the new certificates")

// changeCertificates submits op. With --wait, it also waits for the proxies, which the operation itself never does.
func changeCertificates(ctx context.Context, e *admin.Editor, op fleet.Operation, w admin.Waiting) (*RotationResult, error) {
	result, err := rotatePassword(ctx, e, op, nil, w)
	if err != nil || !w.Wait {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, proxyUpdateTimeout)
	defer cancel()
	var behind []string
	first, err := e.Session.Load(ctx)
	if err == nil {
		err = e.Session.Watch(ctx, first, func(state admin.State) error {
			if behind = proxiesWithOldCertificates(state.Records, op.Groups); len(behind) == 0 {
				return errProxiesUpdated
			}
			return nil
		})
	}
	if len(behind) > 0 {
		e.Session.Progressf("still pending on the proxies %s; check their connection to Consul", text.List(behind))
	} else if !errors.Is(err, errProxiesUpdated) {
		e.Session.Progressf("cannot tell whether the proxies have the change: %v", err)
	}
	return result, nil
}

// proxiesWithOldCertificates returns the running proxies that report outdated certificates for one of the groups.
func proxiesWithOldCertificates(state fleet.State, groups []string) (names []string) {
	outdated := func(g fleet.ProxyGroup) bool {
		c := state.Groups[g.Group].Certified
		return slices.Contains(groups, g.Group) && c != nil && 0 < g.Certificates && g.Certificates < c.Changed
	}
	for name, p := range state.Proxies {
		if p.Alive && slices.ContainsFunc(p.Report.Groups, outdated) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
