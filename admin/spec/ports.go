package spec

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// PortsOf returns what decides the ports that a spec omits. startsProxies is as in admin.Client.
func PortsOf(now fleet.State, history []revisions.Revision, startsProxies bool) ports.Surroundings {
	in := ports.Surroundings{Kept: leftoverPorts(now), Proxied: func(group string) bool {
		running, down := specdiff.ProxiesFor(now, group)
		return startsProxies || len(running)+len(down) > 0
	}}
	for _, revision := range history { // the latest one wins
		for _, g := range revision.Spec.WithDefaults().Groups {
			in.Kept[g.Name] = ports.Pair{Server: g.Port, Sentinel: g.Sentinel.Port}
		}
	}
	adopted := adopt.Marked(now)
	for _, g := range (fleet.Spec{Groups: slices.Collect(maps.Values(existingGroups(now)))}).WithDefaults().Groups {
		in.Kept[g.Name] = ports.Pair{Server: g.Port, Sentinel: g.Sentinel.Port}
		if _, marked := adopted[g.Name]; marked || now.Groups[g.Name].Phase == fleet.PhaseServing {
			in.Running = append(in.Running, g)
		}
	}
	for _, proxy := range now.Proxies {
		current := slices.DeleteFunc(slices.Clone(proxy.Report.Groups), func(g fleet.ProxyGroup) bool {
			return now.Groups[g.Group].Phase != fleet.PhaseServing // the report may predate a removal
		})
		for _, g := range slices.Concat(current, proxy.Report.Former) {
			in.ProxyPorts = append(in.ProxyPorts, g.Port, g.ReadPort)
		}
	}
	return in
}

// leftoverPorts returns the ports of the instance directories on the nodes, which outlast the history of the spec. A
// cluster's port is the lowest.
func leftoverPorts(now fleet.State) map[string]ports.Pair {
	found := map[string]ports.Pair{}
	for _, r := range now.Reports {
		for _, i := range r.Report.Instances {
			kind, group, port, valid := i.ID.Parts()
			pair := found[group]
			switch {
			case !valid:
				continue
			case kind == fleet.KindSentinel:
				pair.Sentinel = min(cmp.Or(pair.Sentinel, port), port)
			default:
				pair.Server = min(cmp.Or(pair.Server, port), port)
			}
			found[group] = pair
		}
	}
	return found
}

// WithPorts returns the spec that was parsed from text with the ports that it omits, and notes on the chosen ones. It
// fails if a port that a group keeps is also needed by another.
func WithPorts(source string, text []byte, parsed fleet.Spec, in ports.Surroundings) (fleet.Spec, []string, error) {
	next, notes := ports.Fill(parsed, specfile.OmittedPorts(text), in)
	_, problems := next.Validate()
	if len(problems) == 0 {
		return next, notes, nil
	}
	for i, p := range problems {
		if strings.HasSuffix(p.Path, "port") {
			problems[i].Message += ". A group that omits its ports keeps those that it has, or had before it was removed"
		}
	}
	return next, nil, admin.Refusal(specfile.FormatAll(source, specfile.Locate(text, problems)))
}

// placed is a spec in which every group has its ports and lists its nodes.
type placed struct {
	spec    fleet.Spec
	choices []fleet.Choice
	notes   []string
}

// place fills in the ports that text omits, and then the nodes of the groups that are placed by label.
func (a *applier) place(ctx context.Context, source string, text []byte, parsed fleet.Spec) (p placed, err error) {
	var history []revisions.Revision
	if slices.ContainsFunc(parsed.Groups, func(g fleet.GroupSpec) bool { return a.Records.Groups[g.Name].ID == "" }) {
		history = a.history(ctx)
	}
	in := PortsOf(a.Records, history, a.s.StartsProxies)
	for _, in.Crowded = range []bool{false, true} {
		if p.spec, p.notes, err = WithPorts(source, text, parsed, in); err != nil {
			return p, err
		}
		if p.spec, p.choices, err = placeGroups(p.spec, a.Records); err == nil {
			break
		}
	}
	return p, err
}
