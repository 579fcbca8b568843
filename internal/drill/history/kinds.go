package history

import (
	"cmp"
	"slices"
	"time"
)

// Kind aggregates the results and claims of all faults of one kind.
type Kind struct {
	Name   string
	Faults int
	// Whole is the longest time from the start of a fault to recovery. Broken counts faults with no
	// recovery.
	Whole  time.Duration
	Broken int
	Groups map[string]Held
	// All aggregates Groups.
	All Held
}

// Held pairs a group's aggregate results for one fault kind with the loosest of its claims.
type Held struct {
	Found Found
	Claim Claim
}

// Kinds returns the results per fault kind, sorted by name.
func (r Result) Kinds() (kinds []Kind) {
	for _, row := range r.Rows {
		f := row.Fault
		if f == nil {
			continue
		}
		i := slices.IndexFunc(kinds, func(k Kind) bool { return k.Name == f.Kind })
		if i < 0 {
			i = len(kinds)
			kinds = append(kinds, Kind{Name: f.Kind, Groups: map[string]Held{}})
		}
		k := &kinds[i]
		k.Faults++
		if f.Whole == 0 {
			k.Broken++
		}
		k.Whole = max(k.Whole, f.Whole-f.Start)
		for _, c := range f.Claims {
			k.Groups[c.Group] = k.Groups[c.Group].with(row.Groups[c.Group], c)
			k.All = k.All.with(row.Groups[c.Group], c)
		}
	}
	slices.SortFunc(kinds, func(a, b Kind) int { return cmp.Compare(a.Name, b.Name) })
	return kinds
}

func (h Held) with(f Found, c Claim) Held {
	h.Found.Add(f)
	h.Claim = looserClaim(h.Claim, c)
	return h
}

// LostAgainstClaim returns the number of acknowledged writes lost when no loss was allowed, as
// during planned actions and faults that affect no server.
func (r Result) LostAgainstClaim() (lost int) {
	for _, row := range r.Rows {
		if row.Fault == nil {
			lost += row.All.Lost
			continue
		}
		for _, c := range row.Fault.Claims {
			if c.Lost == 0 {
				lost += row.Groups[c.Group].Lost
			}
		}
	}
	return lost
}

// looserClaim merges two claims, keeping the more permissive limits.
func looserClaim(c, o Claim) Claim {
	c.Lost, c.LostWaited = looser(c.Lost, o.Lost), looser(c.LostWaited, o.LostWaited)
	c.Dual, c.Isolated, c.Gap = looser(c.Dual, o.Dual), looser(c.Isolated, o.Isolated), looser(c.Gap, o.Gap)
	return c
}

func looser[T int | time.Duration](a, b T) T {
	if a == Unclaimed || b == Unclaimed {
		return Unclaimed
	}
	return max(a, b)
}
