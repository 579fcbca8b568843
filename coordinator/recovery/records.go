package recovery

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// record is a key that recovery must store.
type record struct {
	key   string
	value []byte
	same  func(there consul.Entry) bool
}

// wantedRecords returns all records except spec and control, which are written last. Each group is
// adjacent to its secret, so that they are written together.
func (f *Finding) wantedRecords(keys fleet.Keys) ([]record, error) {
	var out []record
	add := func(key string, v any, same func(consul.Entry, []byte) bool) error {
		value, err := records.Encode(v)
		if err != nil {
			return err
		}
		out = append(out, record{key: key, value: value, same: func(e consul.Entry) bool { return same(e, value) }})
		return nil
	}
	secrets := map[string]fleet.Secret{}
	for _, s := range f.Plan.Secrets {
		secrets[s.Group] = s
	}
	for _, g := range f.Plan.Groups {
		s, kept := secrets[g.Name]
		if !kept {
			continue // refused already
		}
		if err := add(keys.Group(g.Name), g, func(e consul.Entry, _ []byte) bool { return sameGroup(e, g) }); err != nil {
			return nil, err
		}
		if err := add(keys.Secret(g.Name), s, identical); err != nil {
			return nil, err
		}
	}
	for _, g := range f.Plan.Goals {
		if err := add(keys.Goal(g.Node), g, identical); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// maxInlineSpec is the largest spec that fits in the last transaction as one record (hazard K3).
const maxInlineSpec = 320 << 10

// wantSpec adds the spec to the final transaction. A large spec is stored per group.
func (f *Finding) wantSpec(name string, entries []consul.Entry) error {
	key := fleet.KeysOf(name).Spec()
	stored, err := records.SpecOf(name, entries)
	switch {
	case err != nil:
		f.refuse("Consul is not empty: %v; delete %s if it is not needed", err, key)
		return nil
	case f.specThere:
		f.There = append(f.There, key)
		return nil
	case len(f.Spec.Spec.Groups) == 0:
		return nil // no groups: the operator applies a spec as for a new fleet
	}
	whole, err := records.Encode(f.Spec)
	if err != nil {
		return err
	}
	stored.ByGroup = len(whole) > maxInlineSpec
	c, err := stored.Change(f.Spec, "recovered") // no existing spec can use this revision
	f.ops, f.final = append(f.ops, c.Parts...), append(f.final, c.Commit)
	return err
}

func identical(e consul.Entry, value []byte) bool { return bytes.Equal(e.Value, value) }

// sameGroup compares group records, ignoring the master and timestamp, which can differ between
// runs.
func sameGroup(e consul.Entry, g fleet.Group) bool {
	there, err := records.Decode[fleet.Group](e.Key, e.Value)
	if err != nil {
		return false
	}
	there.Decision.Master = g.Decision.Master
	there.Decision.Node = g.Decision.Node
	there.Decision.Reason = g.Decision.Reason
	there.Since = g.Since
	return reflect.DeepEqual(there, g)
}

// spec selects the spec in Consul or the operator's, which must match the goals, or else derives
// one from the goals. The current encrypted password replaces a password file's content.
func (f *Finding) spec(o Options, state fleet.State) {
	given := o.Spec
	if given != nil {
		existing := f.Plan.Spec
		if state.Spec != nil {
			existing = state.Spec.Spec
		}
		kept := map[string]ports.Pair{}
		for _, g := range existing.Groups {
			kept[g.Name] = ports.Pair{Server: g.Port, Sentinel: g.Sentinel.Port}
		}
		filled, _ := ports.Fill(given.WithKeptLevels(existing, o.UnnamedLevels), o.OmittedPorts, ports.Surroundings{Kept: kept})
		given = &filled
	}
	if state.Spec != nil {
		if given != nil && len(differences(*given, state.Spec.Spec)) > 0 {
			f.refuse("Consul already has a spec that differs from the given spec: %v", differences(*given, state.Spec.Spec))
		}
		f.Spec, f.specThere = *state.Spec, true
		if f.checkSpec(state.Spec.Spec, "the spec in Consul") {
			f.refuse("to use the agents' goals instead, run consul kv delete %s", fleet.KeysOf(o.Fleet).Spec())
		}
		return
	}
	f.Spec = fleet.SpecRecord{Format: fleet.Format, Spec: f.Plan.Spec, Passwords: map[string]string{}}
	if given == nil {
		return
	}
	full, runs := given.WithDefaults(), f.Plan.Spec.WithDefaults()
	for i, g := range full.Groups {
		if is, known := runs.Group(g.Name); known { // a node may have left it
			full.Groups[i] = specdiff.WithSentinelsOf(g, is)
		}
	}
	f.checkSpec(full, "the given spec")
	f.Spec.Spec = full
	for _, s := range f.Plan.Secrets {
		g, _ := given.Group(s.Group)
		f.Spec.KeepFilePasswords(g, s)
	}
}

// checkSpec refuses a spec that differs from the goals.
func (f *Finding) checkSpec(given fleet.Spec, what string) (differs bool) {
	for _, d := range differences(f.Plan.Spec, given) {
		f.refuse("%s does not match the agents' goals: %s", what, d)
		differs = true
	}
	return differs
}

// differences compares two specs, ignoring what goals lack: the password source, preferred master,
// backups, certificates and an unused second port.
func differences(goals, given fleet.Spec) []string {
	byName := map[string]fleet.GroupSpec{}
	for _, g := range given.WithDefaults().Groups {
		byName[g.Name] = g
	}
	var out []string
	for _, g := range goals.WithDefaults().Groups {
		other, ok := byName[g.Name]
		delete(byName, g.Name)
		if !ok {
			out = append(out, fmt.Sprintf("group %s is missing from the spec", g.Name))
			continue
		}
		other = other.WithKeysOutsideGoalsOf(g) // users come from the secret; verify reports differences
		if !g.UsesTLS() && !other.UsesTLS() {
			other.TLS = g.TLS
		}
		if g.TLS != fleet.TLSBoth || g.SecondPort() == other.SecondPort() {
			other.TLSPort = g.TLSPort
		}
		g, other = specdiff.Folded(g), specdiff.Folded(other)
		for _, d := range specdiff.Differences(g, other) {
			out = append(out, fmt.Sprintf("group %s: %s", g.Name, d))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, fmt.Sprintf("group %s is not in any goal: apply it after the recovery, unless all of its nodes are missing", name))
	}
	return out
}
