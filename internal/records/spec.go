package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// byGroupFormat is the format of the key `spec` where it lists parts. The first release refuses
// it, and so cannot take it for a spec without groups.
const byGroupFormat = 2

// specIndex stands at the key `spec` of a fleet whose spec is kept by group. Each part is a
// fleet.SpecRecord with one group. A part is never changed: a new one gets a new revision, and
// counts when the index names it. So a spec of any size changes in one step.
type specIndex struct {
	// Version is the record's format. Decode holds a field named Format to fleet.Format.
	Version int `json:"format"`
	// Rest is what belongs to none of the groups.
	Rest fleet.SpecRecord `json:"rest"`
	// Parts are "<group>/<revision>", in the order of the spec.
	Parts []string `json:"parts"`
}

// wholeSpec reads the spec at e in either form. The index is nil for a spec in one record.
func (k *Known) wholeSpec(keys fleet.Keys, e consul.Entry, entries []consul.Entry) (fleet.SpecRecord, *specIndex, error) {
	rec, err := k.spec.read(e)
	if !errors.Is(err, ErrNewer) {
		return rec, nil, err
	}
	index, unread := k.index.read(e)
	if unread != nil || index.Version != byGroupFormat {
		return rec, nil, err
	}
	parts := map[string]consul.Entry{}
	for _, e := range entries {
		if name, ours := strings.CutPrefix(e.Key, keys.SpecPart("")); ours {
			parts[name] = e
		}
	}
	rec = marked(index.Rest)
	for _, name := range index.Parts {
		group, _, _ := strings.Cut(name, "/")
		if k.only != "" && group != k.only {
			continue
		}
		at, there := parts[name]
		if !there {
			return fleet.SpecRecord{}, nil, fmt.Errorf("%s: %w: its part %s is missing, or hidden from this token; a policy from before "+
				"`redfleet fleet migrate` hides it, and `redfleet init --consul ADDRESS` prints how to renew that", e.Key, ErrGarbage, keys.SpecPart(name))
		}
		part, err := k.spec.read(at)
		if err != nil || len(part.Spec.Groups) != 1 || part.Spec.Groups[0].Name != group {
			return fleet.SpecRecord{}, nil, fmt.Errorf("%s: %w: its part %s is not the spec of group %s", e.Key, ErrGarbage, at.Key, group)
		}
		rec.Spec.Groups = append(rec.Spec.Groups, part.Spec.Groups[0])
		rec.Passwords, rec.InitialMaster = with(rec.Passwords, part.Passwords), with(rec.InitialMaster, part.InitialMaster)
		rec.Adopt = with(rec.Adopt, part.Adopt)
	}
	return rec, &index, nil
}

// marked is a record without its groups, whose marks can be changed.
func marked(r fleet.SpecRecord) fleet.SpecRecord {
	r.Spec.Groups, r.Passwords, r.InitialMaster, r.Adopt = nil, maps.Clone(r.Passwords), maps.Clone(r.InitialMaster), maps.Clone(r.Adopt)
	return r
}

// with adds to a map, which is made where there is something to add.
func with[V any](to, from map[string]V) map[string]V {
	if to == nil {
		return maps.Clone(from)
	}
	maps.Copy(to, from)
	return to
}

// StoredSpec is the spec as Consul had it, for whoever writes the next one over it.
type StoredSpec struct {
	// Record is the spec as it was written, without defaults; the zero value where there is none.
	Record fleet.SpecRecord
	// ByGroup: each group's part is a record of its own. Who changes it has the next spec written
	// in the other form.
	ByGroup bool

	keys fleet.Keys
	head consul.Entry
	// parts are all that lie there by their keys, and named the names of those that count, by group.
	parts map[string][]byte
	named map[string]string
}

// SpecOf finds it among entries that were read at one moment. A spec that cannot be read is an error: it
// is never written over.
func SpecOf(name string, entries []consul.Entry) (StoredSpec, error) {
	s := StoredSpec{keys: fleet.KeysOf(name), parts: map[string][]byte{}, named: map[string]string{}}
	for _, e := range entries {
		if e.Key == s.keys.Spec() {
			s.head = e
		} else if strings.HasPrefix(e.Key, s.keys.SpecPart("")) {
			s.parts[e.Key] = e.Value
		}
	}
	var known Known
	known.begin()
	rec, index, err := known.wholeSpec(s.keys, s.head, entries)
	if err != nil && !errors.Is(err, ErrEmpty) {
		return StoredSpec{}, err
	}
	if s.Record, s.ByGroup = rec, index != nil; s.ByGroup {
		for _, name := range index.Parts {
			group, _, _ := strings.Cut(name, "/")
			s.named[group] = name
		}
	}
	return s, nil
}

// Size is that of the record which is written in one transaction with a spec's requests.
func (s StoredSpec) Size() int { return len(s.head.Value) }

// SpecChange are the steps from one spec to the next.
type SpecChange struct {
	// Parts are written first, and count for nothing until Commit is. That fails where somebody else
	// wrote a spec meanwhile.
	Parts  []consul.Op
	Commit consul.Op
	// unchanged holds while nobody did. sweep are the parts that no spec can name after Commit: those
	// of groups that changed, and those of a write that was cut.
	unchanged consul.Op
	sweep     []consul.Op
}

// Change gives the steps to rec, in the form that ByGroup says. revision names the new parts, and
// must be one that was never used.
func (s StoredSpec) Change(rec fleet.SpecRecord, revision string) (SpecChange, error) {
	c, keep := SpecChange{unchanged: consul.CheckIndex(s.keys.Spec(), s.head.Index)}, map[string]bool{}
	if s.head.Index == 0 {
		c.unchanged = consul.CheckMissing(s.keys.Spec())
	}
	head, err := Encode(rec)
	if s.ByGroup && err == nil {
		index := specIndex{Version: byGroupFormat, Rest: marked(rec), Parts: []string{}}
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
		head, err = json.Marshal(index)
	}
	for _, key := range slices.Sorted(maps.Keys(s.parts)) {
		if !keep[key] {
			c.sweep = append(c.sweep, consul.Delete(key))
		}
	}
	c.Commit = consul.CAS(s.keys.Spec(), head, s.head.Index)
	return c, err
}

// Write carries the change out, and the steps of along in one transaction with the one that makes it
// count, and gives the index of that. Cut before, nothing has changed. consul.ErrConflict: somebody else wrote meanwhile.
func (c SpecChange) Write(ctx context.Context, client *consul.Client, along ...consul.Op) (uint64, error) {
	commit := append([]consul.Op{c.Commit}, along...)
	if err := consul.Fits(commit...); err != nil {
		return 0, err
	}
	// Each transaction checks that the one before is there: Consul can be restored from a snapshot in between.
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
			break // the spec is written; what is left here goes with the next one
		}
	}
	return written[len(before)].Index, nil
}
