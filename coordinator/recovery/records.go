package recovery

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/change"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// record is one key that is to be there in the end.
type record struct {
	key   string
	value []byte
	same  func(there consul.Entry) bool
}

// wanted gives every record but spec and control, whose writing ends the recovery. A group
// goes beside its secret: there is never one without the other.
func (f *Finding) wanted(keys fleet.Keys) ([]record, error) {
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

// largestWhole is the spec that fits the last transaction in one record (hazard K3).
const largestWhole = 320 << 10

// wantSpec has the spec go with the control record. One that is too large for that is kept by group.
func (f *Finding) wantSpec(name string, entries []consul.Entry) error {
	key := fleet.KeysOf(name).Spec()
	stored, err := records.SpecOf(name, entries)
	switch {
	case err != nil:
		f.refuse("Consul is not empty: %v; remove %s if it is not wanted", err, key)
		return nil
	case f.specThere:
		f.There = append(f.There, key)
		return nil
	case len(f.Spec.Spec.Groups) == 0:
		return nil // there never was a group: the operator applies a spec as for a new fleet
	}
	whole, err := records.Encode(f.Spec)
	if err != nil {
		return err
	}
	stored.ByGroup = len(whole) > largestWhole
	c, err := stored.Change(f.Spec, "recovered") // no spec is there that could name it
	f.ops, f.final = append(f.ops, c.Parts...), append(f.final, c.Commit)
	return err
}

func identical(e consul.Entry, value []byte) bool { return bytes.Equal(e.Value, value) }

// sameGroup: who was master, and when it was written, may differ between two runs.
func sameGroup(e consul.Entry, g fleet.Group) bool {
	there, err := records.Decode[fleet.Group](e.Key, e.Value)
	if err != nil {
		return false
	}
	there.Decision.Master, there.Decision.Node, there.Decision.Reason = g.Decision.Master, g.Decision.Node, g.Decision.Reason
	there.Since = g.Since
	return reflect.DeepEqual(there, g)
}

// spec settles which spec is written: the operator's, or the one that stands in
// Consul since `redfleet apply`, each held against what the goals tell; else what
// the goals tell. A password file's content is the sealed password that is in use.
func (f *Finding) spec(o Options, w fleet.World) {
	given := o.Spec
	if w.Spec != nil {
		if given != nil && len(differences(*given, w.Spec.Spec)) > 0 {
			f.refuse("Consul holds another spec already than the one that is given: %v", differences(*given, w.Spec.Spec))
		}
		f.Spec, f.specThere = *w.Spec, true
		if f.hold(w.Spec.Spec, "the spec in Consul") {
			f.refuse("to go by what the agents follow: consul kv delete %s", fleet.KeysOf(o.Fleet).Spec())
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
			full.Groups[i] = change.WithSentinelsOf(g, is)
		}
	}
	f.hold(full, "the spec that is given")
	f.Spec.Spec = full
	for _, s := range f.Plan.Secrets {
		g, _ := given.Group(s.Group)
		f.Spec.KeepFilePasswords(g, s)
	}
}

// hold refuses a spec that says something else than the goals.
func (f *Finding) hold(given fleet.Spec, what string) (differs bool) {
	for _, d := range differences(f.Plan.Spec, given) {
		f.refuse("%s does not say what the agents' goals do: %s", what, d)
		differs = true
	}
	return differs
}

// differences compares two specs but for what no goal tells: where the password came
// from, which master was preferred, its backups, its certificates, and a second port that is not open.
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
			out = append(out, fmt.Sprintf("group %s is not in it", g.Name))
			continue
		}
		other.Password, other.Prefer, other.Backup, other.Certificates = g.Password, g.Prefer, g.Backup, g.Certificates
		if !g.UsesTLS() && !other.UsesTLS() {
			other.TLS = g.TLS
		}
		if g.TLS != fleet.TLSBoth || g.SecondPort() == other.SecondPort() {
			other.TLSPort = g.TLSPort
		}
		other = other.WithUsersOf(g) // the secret has them, and verify says where the spec has others
		g, other = change.Folded(g), change.Folded(other)
		for _, d := range change.Differences(g, other) {
			out = append(out, fmt.Sprintf("group %s: %s", g.Name, d))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, fmt.Sprintf("group %s is in no goal: apply it once the fleet is back, unless all of its nodes are missing", name))
	}
	return out
}
