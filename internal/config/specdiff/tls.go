package specdiff

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// tls records a serving group's TLS change, a separate operation, and returns next without it.
func (p *Plan) tls(state fleet.State, old, next fleet.GroupSpec) fleet.GroupSpec {
	rec, name := state.Groups[next.Name], next.Name
	is, want := cmp.Or(rec.TLS.Stage, fleet.TLSOff), cmp.Or(next.TLS, fleet.TLSOff)
	moving := len(fleet.OpenOperations(state, name, fleet.OperationTLS)) > 0
	line := Line{Group: name, Nodes: nodesOf(next), Key: "tls", From: string(is), To: string(want), Effect: Live}
	switch why := cannotTLS(state, next); {
	case rec.TLS.HasSecond() && next.UsesTLS() && next.SecondPort() != old.Port+rec.TLS.Shift && next.Port == old.Port:
		p.refuse(name, fmt.Sprintf("its servers accept TLS on port %d, and tls_port can change only while tls is off or on", old.Port+rec.TLS.Shift))
	case is == want && (!moving || old.TLS == next.TLS), moving && old.TLS == next.TLS:
		if old.TLS != next.TLS || old.TLSPort != next.TLSPort {
			line.Reason = "only the spec changes: the running group already matches"
			if old.TLS == next.TLS {
				line.Key = "tls_port"
				line.From = strconv.Itoa(old.SecondPort())
				line.To = strconv.Itoa(next.SecondPort())
			}
			p.Restated, p.policies = true, append(p.policies, line)
		}
	case why != "" && (!is.From(want) || rec.Adopted.Unmoved(next)):
		p.refuse(name, why)
	default:
		line.Reason = tlsImpact(is, next)
		p.TLS = append(p.TLS, line)
	}
	return next.WithTLSOf(old)
}

// tlsImpact describes a TLS change's effect on clients.
func tlsImpact(is fleet.TLSStage, g fleet.GroupSpec) string {
	restarts := ""
	if g.Topology == fleet.Sentinel {
		restarts = "; the sentinels restart"
	}
	switch {
	case g.TLS == fleet.TLSOn:
		return fmt.Sprintf("port %d and the proxies become TLS-only once no plaintext clients are connected%s", g.Port, restarts)
	case is.From(fleet.TLSSwitched):
		return fmt.Sprintf("port %d switches to plaintext, and its TLS clients cannot reconnect; proxy clients are unaffected%s", g.Port, restarts)
	case g.TLS == fleet.TLSBoth:
		return fmt.Sprintf("the servers also accept TLS on port %d; plaintext clients are unaffected", g.SecondPort())
	}
	return "the servers close their TLS port, and its clients cannot reconnect; proxy clients are unaffected"
}

// cannotTLS returns a known reason why the group cannot use TLS, or "".
func cannotTLS(state fleet.State, g fleet.GroupSpec) string {
	rec := state.Groups[g.Name]
	if rec.Adopted.Unmoved(g) || rec.Adopted != nil && sharesSentinels(state, g) {
		return "it was adopted, and its tls mode can change once all its instances have moved to redfleet's units and it has dedicated sentinels"
	}
	if state.Control != nil && !rec.TLS.Certified() {
		if why := state.KeylessProxies(state.Control.Recipient, func(p fleet.ProxyGroup) bool { return p.Group == g.Name }); why != "" {
			return why
		}
	}
	var engines []string
	for _, node := range nodesOf(g) {
		r := state.Reports[node].Report
		if version, _ := r.Engine(g.EngineSpec()); strings.HasPrefix(version, "6.") {
			engines = append(engines, node)
		}
	}
	if len(engines) > 0 {
		return "TLS needs Redis 7.0 or Valkey, which can set a certificate and ports atomically, but Redis 6 is on " +
			strings.Join(engines, ", ") + ": upgrade it first"
	}
	return ""
}

func sharesSentinels(state fleet.State, g fleet.GroupSpec) bool {
	return slices.ContainsFunc(g.Nodes, func(node string) bool {
		goal := state.InstanceGoal(node, g.Name, fleet.KindRedis)
		return goal != nil && len(goal.Shared.Watching()) > 0
	})
}

// newWithTLS refuses new TLS groups or members that cannot support TLS.
func (p *Plan) newWithTLS(state fleet.State) {
	groups := slices.Concat(p.Make, p.Remake)
	for _, r := range p.Reshape {
		groups = append(groups, r.Group)
	}
	for _, s := range p.Scale {
		groups = append(groups, s.Group)
	}
	for _, g := range groups {
		if why := cannotTLS(state, g); g.UsesTLS() && why != "" {
			p.refuse(g.Name, why)
		}
	}
}

// EndPlaintextClients lets groups proceed to tls = "on" despite connected plaintext clients.
func (p *Plan) EndPlaintextClients(state fleet.State, next fleet.Spec) {
	for _, g := range next.Groups {
		rec := state.Groups[g.Name]
		if g.TLS != fleet.TLSOn || rec.Phase != fleet.PhaseServing || rec.TLS.Switched() {
			continue
		}
		p.TLS = append(slices.DeleteFunc(p.TLS, func(l Line) bool { return l.Group == g.Name }), Line{Group: g.Name, Nodes: nodesOf(g), Key: "tls",
			From: string(cmp.Or(rec.TLS.Stage, fleet.TLSOff)), To: string(g.TLS), Effect: Live,
			Reason: fmt.Sprintf("port %d and the proxies become TLS-only, and their plaintext clients are locked out", g.Port)})
	}
}
