package converge

import (
	"slices"
	"strings"
)

// Lineages lists an instance's observed replication IDs, newest last. It is a space-separated
// string so that Memory stays comparable.
type Lineages string

// maxLineages is the number of IDs kept. The data files' ID is re-added every minute, so it
// survives any number of failovers.
const maxLineages = 50

// List returns the IDs as a slice.
func (l Lineages) List() []string { return strings.Fields(string(l)) }

// With returns l with new IDs appended. It ignores empty and all-zero IDs.
func (l Lineages) With(ids ...string) Lineages {
	list := l.List()
	for _, id := range ids {
		if strings.Trim(id, "0") != "" && !slices.Contains(list, id) {
			list = append(list, id)
		}
	}
	if n := len(list) - maxLineages; n > 0 {
		list = list[n:]
	}
	return Lineages(strings.Join(list, " "))
}

// Knows reports whether the instance or its files were seen with this replication ID.
func (m Memory) Knows(lineage string) bool {
	return lineage != "" && (lineage == m.ReplID || slices.Contains(m.Lineages.List(), lineage))
}
