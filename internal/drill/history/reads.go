package history

import (
	"slices"
	"time"
)

// countReads counts the window's stale reads: those that miss a write acknowledged before the read
// began. A read returns only the last number, so a lost write looks stale only until the writer's
// next write appears.
func countReads(g Group, w window, found *Found) {
	acknowledged := acknowledgedOf(g)
	for _, r := range g.Reads {
		if !w.holds(r.End) {
			continue
		}
		if r.Class == Credentials {
			found.Credentials++
		}
		if r.Class != OK {
			continue
		}
		if age := behind(acknowledged[r.Writer], r); age > 0 {
			found.Stale = max(found.Stale, age)
			if r.Master {
				found.StaleMaster++
			}
		}
	}
}

// acknowledgedOf returns each writer's acknowledged writes in sequence order, which is
// chronological.
func acknowledgedOf(g Group) map[string][]Write {
	all := map[string][]Write{}
	for _, w := range g.Writes {
		if w.Acknowledged() {
			all[w.Writer] = append(all[w.Writer], w)
		}
	}
	return all
}

// behind returns the age, when r began, of the oldest acknowledged write that r missed, or 0.
func behind(writes []Write, r Read) time.Duration {
	i, _ := slices.BinarySearchFunc(writes, r.Seq+1, func(w Write, seq int) int { return w.Seq - seq })
	if i == len(writes) || writes[i].End >= r.Start {
		return 0
	}
	return r.Start - writes[i].End
}
