package deploy

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

const maxmemory = "maxmemory"

// adjusted returns what a spec that was parsed from text means in this directory. An existing group without tls keeps
// its mode, and a new one gets the mode that hosts.toml requires. A maxmemory that only repeats what pull has found
// changes nothing, so that a chosen limit stays one.
func (d *directory) adjusted(parsed fleet.Spec, text []byte, state fleet.State) fleet.Spec {
	parsed.Groups = slices.Clone(parsed.Groups)
	stored, omitsTLS := specOf(state), specfile.OmittingTLS(text)
	for i := range parsed.Groups {
		g := &parsed.Groups[i]
		old, exists := stored.Group(g.Name)
		switch {
		case !slices.Contains(omitsTLS, g.Name):
		case exists:
			g.TLS = old.TLS
		case d.lacksTLS(*g):
			g.TLS = fleet.TLSOn
		}
		written, valid := redisconf.Size(g.Config.Value(maxmemory))
		if limit, implicit := implicitLimit(state, old); valid && implicit && written == limit {
			g.Config = maps.Clone(g.Config)
			delete(g.Config, maxmemory)
		}
	}
	return parsed
}

// implicitLimit returns the maxmemory of a serving group whose stored spec has none: the chosen limit, or 0.
func implicitLimit(state fleet.State, stored fleet.GroupSpec) (limit int64, implicit bool) {
	rec := state.Groups[stored.Name]
	if rec.Phase != fleet.PhaseServing || stored.Config.SetsMemory() {
		return 0, false
	}
	return state.ChosenMemory(rec), true
}

// completed is adjusted with the ports that text omits, and notes on the chosen ones.
func (s *session) completed(
	parsed fleet.Spec, text []byte, state fleet.State, history []revisions.Revision,
) (fleet.Spec, []string, error) {
	ports := spec.PortsOf(state, history, s.startsProxies())
	return spec.WithPorts(s.path(setup.SpecFile), text, s.adjusted(parsed, text, state), ports)
}

// completeSpec makes r.spec what apply will store, as far as the fleet is known.
func (r *run) completeSpec() (err error) {
	r.spec, r.portNotes, err = r.completed(r.givenSpec, r.specText, r.state, r.history)
	return err
}

// adjustSpec is the spec.Source.Adjust of the directory's spec.
func (r *run) adjustSpec(parsed fleet.Spec) fleet.Spec {
	return r.adjusted(parsed, r.specText, r.state)
}

// tlsNotes names the new groups that get TLS without asking for it.
func (r *run) tlsNotes() (notes []string) {
	for _, name := range specfile.OmittingTLS(r.specText) {
		if g, _ := r.spec.Group(name); g.TLS == fleet.TLSOn && !r.state.Has(name) {
			notes = append(notes, fmt.Sprintf(`group %s gets tls = "on", because %s has secure = true`, name, setup.HostsFile))
		}
	}
	return notes
}

// pulledSpec returns the text of the stored spec, with the memory limit of each serving group.
func pulledSpec(state fleet.State) ([]byte, error) {
	stored := specOf(state).WithDefaults()
	for i, g := range stored.Groups {
		limit, implicit := implicitLimit(state, g)
		if !implicit {
			continue
		}
		value := fmt.Sprint(limit)
		if limit > 0 && limit%(1<<20) == 0 {
			value = fmt.Sprintf("%dmb", limit>>20)
		}
		stored.Groups[i].Config = fleet.Directives{maxmemory: {value}}
		maps.Copy(stored.Groups[i].Config, g.Config)
	}
	return specfile.ShortSpecText(stored)
}
