package records

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// specIndex is the value of `spec`. Each part is an immutable fleet.SpecRecord with one group, and takes effect when the
// index lists its revision. A spec of any size thus changes atomically.
type specIndex struct {
	// Version is the format. Decode would require a field named Format to equal fleet.Format.
	Version int `json:"format"`
	// Rest holds the fleet-wide fields, or the whole spec if Parts is nil.
	Rest fleet.SpecRecord `json:"rest"`
	// Parts are "<group>/<revision>", in the order of the spec.
	Parts []string `json:"parts"`
}

// withoutGroups returns a copy of r with cloned maps and no groups.
func withoutGroups(r fleet.SpecRecord) fleet.SpecRecord {
	r.Spec.Groups = nil
	r.Passwords = maps.Clone(r.Passwords)
	r.InitialMaster = maps.Clone(r.InitialMaster)
	r.Adopt = maps.Clone(r.Adopt)
	return r
}

// mergeMaps merges from into to, allocating only if needed.
func mergeMaps[V any](to, from map[string]V) map[string]V {
	if to == nil {
		return maps.Clone(from)
	}
	maps.Copy(to, from)
	return to
}

// StoredSpec is a spec as read from Consul, and the basis for an update.
type StoredSpec struct {
	// Record is the spec without defaults, or zero if there is none.
	Record fleet.SpecRecord
	// ByGroup means each group is a separate record. Changing it converts the spec on the next
	// write.
	ByGroup bool

	keys        fleet.Keys
	head, lease consul.Entry
	// parts holds all stored parts by key. named maps each group to its current part.
	parts map[string][]byte
	named map[string]string
}

// SpecOf extracts the spec from entries that were read atomically. An unreadable spec is an error,
// so it is never overwritten.
func SpecOf(name string, entries []consul.Entry) (StoredSpec, error) {
	s := StoredSpec{keys: fleet.KeysOf(name), parts: map[string][]byte{}, named: map[string]string{}}
	for _, e := range entries {
		switch {
		case e.Key == s.keys.Spec():
			s.head = e
		case e.Key == s.keys.Lease():
			s.lease = e
		case strings.HasPrefix(e.Key, s.keys.SpecPart("")):
			s.parts[e.Key] = e.Value
		}
	}
	var known Cache
	known.begin()
	rec, index, err := known.wholeSpec(s.keys, s.head, entries)
	if err != nil && !errors.Is(err, ErrEmpty) {
		return StoredSpec{}, err
	}
	s.Record = rec
	s.ByGroup = index != nil && index.Parts != nil
	if s.ByGroup {
		for _, name := range index.Parts {
			group, _, _ := strings.Cut(name, "/")
			s.named[group] = name
		}
	}
	return s, nil
}

// Size returns the size of the `spec` value, which shares a transaction with its operations.
func (s StoredSpec) Size() int { return len(s.head.Value) }

// SpecChange holds the Consul operations that replace a spec.
type SpecChange struct {
	// Parts are written first and take effect with Commit, which fails after a concurrent update.
	Parts  []consul.Op
	Commit consul.Op
	// unchanged checks for a concurrent update. sweep deletes the parts that are superseded or left
	// by an interrupted write.
	unchanged consul.Op
	sweep     []consul.Op
}

// Change returns the operations that store rec in the form selected by ByGroup. revision names the
// new parts and must be unique. It fails if the leader could not read the result.
func (s StoredSpec) Change(rec fleet.SpecRecord, revision string) (SpecChange, error) {
	c, keep := SpecChange{unchanged: consul.CheckIndex(s.keys.Spec(), s.head.Index)}, map[string]bool{}
	if s.head.Index == 0 {
		c.unchanged = consul.CheckMissing(s.keys.Spec())
	}
	if err := checkOwnFormat(rec); err != nil {
		return SpecChange{}, err
	}
	format, reason := formatFor(rec)
	if err := checkLeader(s.lease, format, reason); err != nil {
		return SpecChange{}, err
	}
	index := specIndex{Version: format, Rest: rec}
	if s.ByGroup {
		index.Rest, index.Parts = withoutGroups(rec), []string{}
		for _, g := range rec.Spec.Groups {
			part, err := Encode(rec.Of(g))
			if err != nil {
				return SpecChange{}, err
			}
			name := s.named[g.Name]
			if string(s.parts[s.keys.SpecPart(name)]) != string(part) {
				name = g.Name + "/" + revision
				c.Parts = append(c.Parts, consul.Set(s.keys.SpecPart(name), part))
			}
			index.Parts, keep[s.keys.SpecPart(name)] = append(index.Parts, name), true
			delete(index.Rest.Passwords, g.Name)
			delete(index.Rest.InitialMaster, g.Name)
			delete(index.Rest.Adopt, g.Name)
		}
	}
	head, err := json.Marshal(index)
	for _, key := range slices.Sorted(maps.Keys(s.parts)) {
		if !keep[key] {
			c.sweep = append(c.sweep, consul.Delete(key))
		}
	}
	c.Commit = consul.CAS(s.keys.Spec(), head, s.head.Index)
	return c, err
}

// Write applies the change, includes along in the commit transaction, and returns the commit's
// index. An interruption before the commit has no effect. A concurrent update yields
// consul.ErrConflict.
func (c SpecChange) Write(ctx context.Context, client *consul.Client, along ...consul.Op) (uint64, error) {
	commit := append([]consul.Op{c.Commit}, along...)
	if err := consul.Fits(commit...); err != nil {
		return 0, err
	}
	// Each transaction verifies the previous one, in case a Consul snapshot is restored in between.
	var before []consul.Op
	for some := range slices.Chunk(c.Parts, consul.MaxTxnOps-2) {
		for _, batch := range consul.Split(c.unchanged, some) {
			written, err := client.Txn(ctx, slices.Concat(before, batch)...)
			if err != nil {
				return 0, err
			}
			last := written[len(written)-1]
			before = []consul.Op{consul.CheckIndex(last.Key, last.Index)}
		}
	}
	written, err := client.Txn(ctx, slices.Concat(before, commit)...)
	if err != nil {
		return 0, err
	}
	for batch := range slices.Chunk(c.sweep, consul.MaxTxnOps) {
		if _, err := client.Txn(ctx, batch...); err != nil {
			break // committed; the next write removes the leftovers
		}
	}
	return written[len(before)].Index, nil
}
