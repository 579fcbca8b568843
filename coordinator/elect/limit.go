package elect

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// fits rejects a master that would evict keys as soon as it loads its data files, such as a backup.
// The memory use recorded in the files may exceed maxmemory by a quarter, to allow for buffers.
func (e *election) fits(d fleet.Decision) (fleet.Decision, error) {
	limit, _ := redisconf.Size(e.g.Config.Value("maxmemory"))
	policy := strings.ToLower(e.g.Config.Value("maxmemory-policy"))
	if limit == 0 || policy == "" || policy == "noeviction" {
		return d, nil
	}
	for _, c := range e.data {
		if c.Node != d.Node || c.RunsMaster || c.Dataset.Memory <= limit+limit/4 {
			continue
		}
		return fleet.Decision{}, &StopError{
			Kind:  ErrMemory,
			Found: fmt.Sprintf("the data on %s took %d MB of memory where it was written, and maxmemory is %d MB", c.Node, c.Dataset.Memory>>20, limit>>20),
			Why:   "the engine would evict keys as soon as it has loaded them",
			Do:    "apply the spec with a larger maxmemory; once the group serves, apply can make it smaller, and asks before keys go",
			Nodes: []string{c.Node},
		}
	}
	return d, nil
}
