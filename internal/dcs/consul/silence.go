package consul

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/fleet"
)

// serfHealth is Consul's node liveness check.
const serfHealth = "serfHealth"

// httpCheckPrefix prefixes the output of an HTTP check that got any response. The output is empty before
// the first run.
const httpCheckPrefix = "HTTP "

// silenceOf returns why a service entry is unresponsive, or nil if it responds or is not yet
// checked, as after a Consul agent starts.
func silenceOf(checks api.HealthChecks) *fleet.MissedCheck {
	var found *fleet.MissedCheck
	for _, c := range checks {
		why := whySilent(c)
		if why != "" && (found == nil || c.ModifyIndex > found.Index) {
			found = &fleet.MissedCheck{Why: why, Index: c.ModifyIndex}
		}
	}
	return found
}

func whySilent(c *api.HealthCheck) string {
	switch {
	case c.Status != api.HealthCritical:
		return ""
	case c.CheckID == serfHealth:
		return "is unreachable from Consul"
	case c.ServiceID != "" && c.Output != "" && !strings.HasPrefix(c.Output, httpCheckPrefix):
		return "is not responding to Consul's check"
	}
	return ""
}

// WatchSilent calls fn with the fleet's instances whose Consul checks get no response, keyed by
// fleet.QualifiedID, initially and after each change. It uses one blocking query, plus one request while
// a node is down. It returns as WatchKey does.
//
// Consul does not identify what it filters out, so permissions are checked first. ErrDenied names
// any that is missing.
func (c *Client) WatchSilent(ctx context.Context, name string, fn func(map[string]fleet.MissedCheck)) error {
	prefix := name + "-"
	return c.watch(ctx, WatchingSilent, func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		if q.WaitIndex == 0 {
			if err := c.checkCanReadServices(q.Context(), prefix); err != nil {
				return nil, nil, err
			}
		}
		critical, meta, err := c.api.Health().State(api.HealthCritical, q)
		if err != nil {
			return nil, meta, err
		}
		entries, err := c.silentServices(q.Context(), prefix, critical)
		return entries, meta, err
	}, func(entries []Entry) {
		out := map[string]fleet.MissedCheck{}
		for _, e := range entries {
			out[strings.TrimPrefix(e.Key, prefix)] = fleet.MissedCheck{Why: string(e.Value), Index: e.Index}
		}
		fn(out)
	})
}

// WatchingSilent identifies WatchSilent to Options.OnError.
const WatchingSilent = "watching Consul's checks"

func (c *Client) checkCanReadServices(ctx context.Context, services string) error {
	missing, err := c.Missing(ctx, []Permission{
		{Resource: "service", Prefix: true, Name: services, Access: "read"}, {Resource: "node", Prefix: true, Access: "read"},
	})
	if err == nil && len(missing) > 0 {
		return &DeniedError{Rights: missing}
	}
	return err
}

// silentServices returns the unresponsive instances under prefix, sorted by ID, as entries that a watch can
// compare.
func (c *Client) silentServices(ctx context.Context, prefix string, critical api.HealthChecks) ([]Entry, error) {
	found := map[string]Entry{}
	note := func(id string, lost *api.HealthCheck) {
		if strings.HasPrefix(id, prefix) && found[id].Index <= lost.ModifyIndex {
			found[id] = Entry{Key: id, Value: []byte(whySilent(lost)), Index: lost.ModifyIndex}
		}
	}
	nodes := map[string]*api.HealthCheck{}
	for _, check := range critical {
		switch {
		case whySilent(check) == "":
		case check.CheckID == serfHealth:
			nodes[check.Node] = check
		default:
			note(check.ServiceID, check)
		}
	}
	if err := c.servicesOn(ctx, nodes, note); err != nil {
		return nil, err
	}
	out := make([]Entry, 0, len(found))
	for _, e := range found {
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	return out, nil
}

// servicesOn calls visit for each service on the nodes.
func (c *Client) servicesOn(ctx context.Context, nodes map[string]*api.HealthCheck, visit func(id string, lost *api.HealthCheck)) error {
	if len(nodes) == 0 {
		return nil
	}
	var names []string
	for name := range nodes {
		names = append(names, fmt.Sprintf("Node == %q", name))
	}
	slices.Sort(names)
	q := queryOptions(ctx)
	q.Filter = "ServiceID != \"\" and (" + strings.Join(names, " or ") + ")"
	checks, _, err := c.api.Health().State(api.HealthAny, q)
	for _, check := range checks {
		if lost := nodes[check.Node]; lost != nil {
			visit(check.ServiceID, lost)
		}
	}
	return err
}
