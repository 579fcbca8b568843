package keycopy

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ReplicaDiff is the comparison of one replica with its master. Keys lists the first 1,000 keys that differ, and then
// the first 100 that were not compared.
type ReplicaDiff struct {
	Diff
	// Hot, Oversized and Moving are parts of Uncompared. The rest are values of modules.
	Hot       int64 `json:"hot,omitempty"`
	Oversized int64 `json:"oversized,omitempty"`
	Moving    int64 `json:"moving,omitempty"`
	// Libraries names the function libraries that differ. LibrariesHot is set if they kept changing.
	Libraries    []string `json:"libraries,omitempty"`
	LibrariesHot bool     `json:"libraries_hot,omitempty"`
	// Agreed counts the differences in which there are several replicas and all agree against the master.
	Agreed int64 `json:"agreed,omitempty"`
	// Err is set if the replica was not compared completely. The differences found until then are real.
	Err error `json:"-"`
}

// Differences returns the number of keys and libraries that differ.
func (d ReplicaDiff) Differences() int64 { return d.Differing() + int64(len(d.Libraries)) }

const maxNamedUncompared = 100

// replica is a replica with its results so far.
type replica struct {
	*shard
	// limited is a second link to the server, with a maxReply.
	limited *shard
	// reached is the offset of the last catchUp.
	reached    int64
	diff       ReplicaDiff
	uncompared []Difference
	// named has the keys of diff.Keys and uncompared, because SCAN can return a key twice.
	named map[Key]bool
}

// countEqual adds keys that are equal on all replicas, out of a number that were read.
func (c *comparison) countEqual(replicas []*replica, equal, read int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range replicas {
		r.diff.Equal += int64(equal)
	}
	c.keys += int64(read)
	if c.Progress != nil {
		c.Progress(c.keys)
	}
}

func (c *comparison) record(k Key, f finding) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for r, how := range f.how {
		if r.diff.Err == nil && !r.named[k] {
			r.record(k, how, f.agreed)
		}
	}
}

func (r *replica) record(k Key, how string, agreed bool) {
	var one Diff
	one.note(k, how)
	switch how {
	case Hot:
		r.diff.Hot++
	case Oversized:
		r.diff.Oversized++
	case Moving:
		r.diff.Moving++
	}
	if agreed {
		r.diff.Agreed += one.Differing()
	}
	switch {
	case one.Uncompared > 0:
		if len(r.uncompared) < maxNamedUncompared {
			r.uncompared, r.named[k] = append(r.uncompared, one.Keys...), true
		}
		one.Keys = nil
	case how != "" && len(r.diff.Keys) < maxNamed:
		r.named[k] = true
	}
	r.diff.Add(one)
}

func recordLibraries(replicas []*replica, ours map[string]string, theirs []map[string]string) {
	for i, r := range replicas {
		all := maps.Clone(theirs[i])
		if all == nil {
			all = map[string]string{}
		}
		maps.Copy(all, ours)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if ours[name] == theirs[i][name] {
				continue
			}
			r.diff.Libraries = append(r.diff.Libraries, name)
			disagrees := func(other map[string]string) bool { return other[name] != theirs[i][name] }
			if len(replicas) > 1 && !slices.ContainsFunc(theirs, disagrees) {
				r.diff.Agreed++
			}
		}
	}
}

func (c *comparison) results() (all []ReplicaDiff) {
	byKey := func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Key.DB, b.Key.DB), strings.Compare(a.Key.Name, b.Key.Name))
	}
	for _, r := range c.replicas {
		slices.SortFunc(r.diff.Keys, byKey)
		slices.SortFunc(r.uncompared, byKey)
		r.diff.Keys = append(r.diff.Keys, r.uncompared...)
		all = append(all, r.diff)
	}
	return all
}
