package preflight

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/redfleet/redfleet/internal/text"
)

// gatherMemory returns MemTotal from /proc/meminfo in bytes.
func gatherMemory(_ context.Context, in *Input) (int64, error) {
	proc, err := procfs.NewFS(in.path("/proc"))
	if err != nil {
		return 0, err
	}
	memory, err := proc.Meminfo()
	if err != nil {
		return 0, err
	}
	if memory.MemTotalBytes == nil {
		return 0, errors.New("/proc/meminfo has no MemTotal")
	}
	return int64(*memory.MemTotalBytes), nil
}

// checkMemory compares maxmemory with total rather than free memory, because the sum includes
// running instances. A chosen limit reserves nothing, so it can only cause a warning.
func checkMemory(in *Input, total int64) Finding {
	servers := in.Plan.servers()
	if len(servers) == 0 {
		return in.unplanned()
	}
	var sum, chosen int64
	var parts, unbound []string
	for _, i := range servers {
		n := bytesOf(i.Config, "maxmemory")
		if i.GetsLimit {
			parts = append(parts, string(i.ID)+" chosen by redfleet")
			continue
		}
		if n == 0 {
			unbound = append(unbound, string(i.ID))
			continue
		}
		sum, chosen = sum+n, chosen+i.Config.ChosenMemory()
		parts = append(parts, fmt.Sprintf("%s %s", i.ID, text.Bytes(n)))
	}
	have := fmt.Sprintf("the node has %s", text.Bytes(total))
	asked := fmt.Sprintf("maxmemory totals %s (%s)", text.Bytes(sum), strings.Join(parts, ", "))
	if sum == 0 {
		asked = "maxmemory is chosen by redfleet"
	}
	const lower = "lower maxmemory in [group.config], or add memory to the node"
	switch {
	case sum-chosen > total:
		return fail(lower, "%s, %s", asked, have)
	case len(unbound) > 0:
		return warn("set maxmemory in [group.config] to less than half of the node's memory",
			"%s may grow without bound: no maxmemory; %s", text.List(unbound), have)
	case 2*sum > total:
		return warn(lower, "%s, %s: writes during a save or full sync can double a server's memory use (copy on write)", asked, have)
	}
	return ok("%s, %s", asked, have)
}
