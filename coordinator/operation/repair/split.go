package repair

import "fmt"

// split finds a shard with two masters that own different slots. A failover leaves that state if the replica had not
// heard of the slots that its master received last. Redis never resolves it, because a master only becomes a replica
// when it loses all its slots.
//
// The master with fewer slots gives them to the other, so an interrupted repair continues in the same direction. Its
// keys replace the outdated copies on the other master. Its agent then makes it a replica.
func (f finder) split() []Finding {
	for i, from := range f.masters {
		for _, to := range f.masters[:i] {
			shard := f.shardOf(from.ID)
			if !shard.Has(to.ID) || len(from.Slots) == 0 {
				continue
			}
			if from.Slots.Count() > to.Slots.Count() {
				from, to = to, from
			}
			return []Finding{{
				What: fmt.Sprintf("shard %d has a second master, %s, with slots %s", shard.Number, f.name(from.ID), from.Slots.Brief()),
				Mend: "the slots were moved to " + f.name(to.ID),
				Acts: []Act{{Move, from.Slots, from.ID, to.ID}},
			}}
		}
	}
	return nil
}
