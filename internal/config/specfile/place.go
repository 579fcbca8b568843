package specfile

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// maxPlaced limits place.count. It exceeds what one master can replicate to.
const maxPlaced = 100

// addPlaceholderNodes adds placeholder nodes to groups placed by label, so that they can be validated like
// other groups. Package place substitutes the real nodes.
func addPlaceholderNodes(s *fleet.Spec) (errs []fleet.Problem) {
	placed := 0
	for i := range s.Groups {
		g, path := &s.Groups[i], element("group", i)
		wrong := func(key, message string) {
			errs = append(errs, fleet.Problem{Path: path + "." + key, Message: message})
		}
		switch {
		case g.Place == nil:
			continue
		case g.Nodes != nil:
			wrong("place", "nodes and place are both set; keep one: nodes are either listed or selected automatically")
			continue
		case g.Prefer != "":
			wrong("prefer", "prefer cannot be used with place, which might not select this node; remove this line")
			g.Prefer = ""
		}
		if n := g.Place.Count; n < 1 || n > maxPlaced {
			wrong("place.count", fmt.Sprintf("specify the number of nodes, from 1 to %d, as in count = 3", maxPlaced))
			g.Place.Count = 3
		}
		if placed += g.Place.Count; placed > maxEntries {
			wrong("place.count", fmt.Sprintf("the groups up to here place more than %d servers; split the fleet", maxEntries))
			s.Groups = s.Groups[:i]
			return errs
		}
		for n := range g.Place.Count {
			g.Nodes = append(g.Nodes, fmt.Sprintf("placed-%d-%d", i, n+1))
		}
	}
	return errs
}

// requireNamedNodes returns an error if the spec places any group by label.
func requireNamedNodes(file string, s fleet.Spec) error {
	for _, g := range s.Groups {
		if g.Place != nil {
			return fmt.Errorf("%s places group %s by label, and this command needs the nodes by name; run it without the spec, or list them under nodes", file, g.Name)
		}
	}
	return nil
}
