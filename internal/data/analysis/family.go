package analysis

import (
	"cmp"
	"maps"
	"slices"
)

// crowd is the number of patterns within a wider one from which their differences are probably names, as of users.
const crowd = 20

// family is the keys that have a pattern, in a backup and in an earlier one.
type family struct{ now, before row }

// families maps patterns, in the field Prefix, to their keys.
type families map[Scope]*family

func (all families) of(s Scope) *family {
	if all[s] == nil {
		all[s] = &family{}
	}
	return all[s]
}

// change returns by how much the memory differs, or 0 if that is not more than the error of the counts.
func (f *family) change(undercount int64) int64 {
	if n := max(f.now.Bytes-f.before.Bytes, f.before.Bytes-f.now.Bytes); n > undercount {
		return n
	}
	return 0
}

// eachPattern calls visit for each row, and returns the most memory that a pattern may lack. Without
// Options.Patterns, the patterns are the prefixes.
func (t *Tally) eachPattern(visit func(Scope, *row)) (undercount int64) {
	from, suffix := t.patterns, ""
	if from == nil {
		from, suffix = t.prefixes, anyName
	}
	for ; from != nil; from = from.wider {
		undercount += from.undercount
		for i := range from.rows {
			r := &from.rows[i]
			visit(Scope{r.db, Name(string(r.name) + suffix)}, r)
		}
	}
	return undercount
}

// widerScopes returns the patterns that include s, narrowest first.
func widerScopes(s Scope) (all []Scope) {
	for s.Prefix != anyName {
		s.Prefix = Name(appendWider(nil, []byte(s.Prefix)))
		all = append(all, s)
	}
	return all
}

// withoutCrowds moves each family into the narrowest crowded pattern in which it has less than one of parts of both the
// memory and the change. Both backups are treated alike, so that they stay comparable.
func (all families) withoutCrowds(parts, undercount int64) families {
	type total struct{ patterns, bytes, change int64 }
	totals := map[Scope]total{}
	for s, f := range all {
		for _, wider := range append(widerScopes(s), s) {
			t := totals[wider]
			totals[wider] = total{t.patterns + 1, t.bytes + max(f.now.Bytes, f.before.Bytes), t.change + f.change(undercount)}
		}
	}
	merged := families{}
	for _, s := range all.sorted() {
		f, into := all[s], s
		for _, wider := range widerScopes(s) {
			if totals[s].patterns >= crowd { // others move into this one
				break
			}
			t := totals[wider]
			if t.patterns >= crowd && max(f.now.Bytes, f.before.Bytes)*parts < t.bytes && f.change(undercount)*parts <= t.change {
				into = wider
				break
			}
		}
		merged.of(into).now.merge(&f.now)
		merged.of(into).before.merge(&f.before)
	}
	return merged
}

// sorted returns the patterns, the largest first.
func (all families) sorted() []Scope {
	return slices.SortedFunc(maps.Keys(all), func(a, b Scope) int {
		return cmp.Or(cmp.Compare(all[b].now.Bytes, all[a].now.Bytes), cmp.Compare(a.DB, b.DB), cmp.Compare(a.Prefix, b.Prefix))
	})
}

// reportPatterns adds the patterns to r, and their changes since earlier unless that is nil.
func (t *Tally) reportPatterns(r *Report, earlier *Tally) {
	all, count := families{}, t.options.Count
	r.PatternUndercount = t.eachPattern(func(s Scope, keys *row) { all.of(s).now.merge(keys) })
	undercount := r.PatternUndercount
	if earlier != nil {
		undercount += earlier.eachPattern(func(s Scope, keys *row) { all.of(s).before.merge(keys) })
	}
	if t.patterns != nil {
		all = all.withoutCrowds(10*int64(count), undercount)
	}
	r.Patterns, r.PatternChanges, r.OtherPatterns = []Pattern{}, []PatternChange{}, t.Usage
	for _, s := range all.sorted() {
		f := all[s]
		named := Family{s.DB, s.Prefix, Name(f.now.example)}
		if f.now.Keys == 0 {
			named.Example = Name(f.before.example)
		} else if len(r.Patterns) < count && f.now.Bytes > r.PatternUndercount {
			r.Patterns = append(r.Patterns, Pattern{named, f.now.Usage, sortTypes(f.now.types)})
			r.OtherPatterns.add(f.now.Usage, -1)
		}
		if earlier != nil && f.change(undercount) > 0 {
			r.PatternChanges = append(r.PatternChanges,
				PatternChange{named, f.now.Keys - f.before.Keys, f.now.Bytes - f.before.Bytes, f.before.Bytes})
		}
	}
	changes := r.PatternChanges
	slices.SortStableFunc(changes, func(a, b PatternChange) int { return cmp.Compare(b.AddedBytes, a.AddedBytes) })
	grown := 0
	for grown < len(changes) && changes[grown].AddedBytes > 0 {
		grown++
	}
	r.PatternChanges = slices.Delete(changes, min(grown, count), max(grown, len(changes)-count))
}
