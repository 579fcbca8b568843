package elect

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// checkMemory rejects a master that would evict keys as soon as it loads its data files, such as a backup.
// The memory use recorded in the files may exceed maxmemory by a quarter, to allow for buffers.
func (e *election) checkMemory(d fleet.Decision) (fleet.Decision, error) {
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
			Found: fmt.Sprintf("the data on %s used %d MB of memory when it was saved, but maxmemory is %d MB", c.Node, c.Dataset.Memory>>20, limit>>20),
			Why:   "the engine would evict keys as soon as it has loaded them",
			Do:    "apply the spec with a larger maxmemory; you can lower it once the group is serving, and apply prompts before evicting keys",
			Nodes: []string{c.Node},
		}
	}
	return d, nil
}
