package distro

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// reportLimits reports those limits of an instance's unit that its move would drop.
func reportLimits(ctx context.Context, u *fleet.Unmanaged, limits []string) {
	if len(limits) == 0 {
		return
	}
	kept, err := systemd.InstanceLimits(ctx, u.Kind, u.Addr.Port)
	if err != nil {
		u.Refused = append(u.Refused, fmt.Sprintf("its unit's limits cannot be compared with those of redfleet's unit (%v); "+
			"the agent tries again within 30 s", err))
		return
	}
	u.DroppedLimits = droppedLimits(limits, kept)
}

// droppedLimits returns, for each group in kept, the limits that it lacks. The values need not be equal.
func droppedLimits(limits []string, kept map[string][]string) map[string][]string {
	successor := map[string]string{"MemoryLimit": "MemoryMax", "CPUShares": "CPUWeight", "BlockIOWeight": "IOWeight",
		"BlockIOReadBandwidth": "IOReadBandwidthMax", "BlockIOWriteBandwidth": "IOWriteBandwidthMax"}
	dropped := map[string][]string{}
	for group, has := range kept {
		dropped[group] = slices.DeleteFunc(slices.Clone(limits), func(name string) bool {
			return slices.Contains(has, name) || slices.Contains(has, successor[name])
		})
	}
	return dropped
}
