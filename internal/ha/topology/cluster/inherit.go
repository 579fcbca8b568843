package cluster

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// PlaceOver places a new cluster that begins with existing shards. Each has its slots in Begins, and instances with node and
// port; the first one is its master, and stays. Missing replicas are added, and further shards share the other slots.
func PlaceOver(groupID string, g fleet.GroupSpec, machines []Node, shards []fleet.Shard) (*fleet.Layout, error) {
	old, machines, free := (&fleet.Layout{Change: -1, Shards: shards}).Clone(), slices.Clone(machines), fleet.AllSlots()
	for i := range old.Shards {
		s := &old.Shards[i]
		s.Number, free = i+1, free.Without(s.Begins)
		for k, member := range s.Members {
			s.Members[k].ID = ID(groupID, member.Node, member.Port)
		}
		if at := slices.IndexFunc(machines, func(m Node) bool { return m.Name == s.Members[0].Node }); at >= 0 {
			machines[at].Masters = append(machines[at].Masters, s.Members[0].Port)
		}
	}
	empty := g.Shards - len(shards)
	if least := len(shards) + min(1, free.Count()); g.Shards < least || empty > free.Count() {
		return nil, fmt.Errorf("the data needs shards = %d", least)
	}
	l, err := PlaceChange(groupID, old, g, machines)
	if err != nil {
		return nil, err
	}
	rest := slotNumbers(free)
	for i := range l.Shards {
		s := &l.Shards[i]
		if s.Members[0].Leaves {
			return nil, fmt.Errorf("%s has the data of slots %s, and would not be placed: use the nodes, replicas and instances that the cluster had", s.Members[0].Name(), s.Begins)
		}
		if n := i - len(shards); n >= 0 {
			s.Begins = fleet.SlotsOf(rest[n*len(rest)/empty : (n+1)*len(rest)/empty]...)
		}
		s.Members = staying(*s)
		s.Probe = probeTag(g.Name, s.Begins)
	}
	return l, nil
}

func slotNumbers(slots fleet.Slots) (numbers []int) {
	for _, r := range slots {
		for n := r.First; n <= r.Last; n++ {
			numbers = append(numbers, n)
		}
	}
	return numbers
}
