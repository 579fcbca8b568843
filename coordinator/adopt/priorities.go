package adopt

import (
	"slices"
	"strconv"
	"strings"
)

// suggestPreferredMaster warns if the servers have different priorities, which the move resets. A priority of 0 is
// refused elsewhere, or comes from an agent that does not report it.
func (s *search) suggestPreferredMaster() {
	var priorities []int
	for _, i := range s.servers {
		if i.Redis == nil || i.Redis.Priority == 0 {
			return
		}
		priorities = append(priorities, i.Redis.Priority)
	}
	var nodes []string
	for _, i := range s.servers {
		if i.Redis.Priority == slices.Min(priorities) {
			nodes = append(nodes, strconv.Quote(i.node))
		}
	}
	if len(nodes) < len(s.servers) {
		s.warn("the servers have different values of replica-priority, which redfleet does not keep; to keep the master "+
			"where the lowest value is, add [group.preferred_master] with nodes = [%s] to the spec after the adoption",
			strings.Join(nodes, ", "))
	}
}
