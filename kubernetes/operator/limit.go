package operator

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// checkLimit refuses a lower memory limit, or a newly derived maxmemory, if the data would not fit even after eviction.
// It accepts anything for a group that is down, since the edit may be the repair.
func (p *pass) checkLimit(ctx context.Context) error {
	applied := p.appliedMaxmemory()
	lowersMaxmemory := p.g.maxmemory > 0 && (applied == 0 || p.g.maxmemory < applied)
	if !p.serving() || !lowersMaxmemory && !p.lowersMemoryLimit(ctx) || assess.Group(p.state, p.g.Name).State == fleet.GroupDown {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, retryDelay)
	defer cancel()
	c := p.admin(nil)
	c.Dialer = memberDialer{p.fleets.services, p.g}
	live, err := c.Begin("apply", admin.Unattended{}).OpenGroup(ctx, p.g.Name)
	if err != nil {
		return err
	}
	masters, err := keycopy.OpenGroup(ctx, live.Servers)
	if err != nil {
		return fmt.Errorf("checking whether the data fits the memory limit: %w", err)
	}
	defer masters.Close()
	limit := p.g.memoryLimit()
	capacity := limit * 3 / 4
	if p.g.maxmemory > 0 {
		capacity = maxmemoryFor(limit)
	}
	policy, _ := p.g.directive("maxmemory-policy")
	if data := masters.AfterEviction(p.g.wantedMaxmemory(), strings.ToLower(policy)); data > capacity {
		return invalid(fmt.Sprintf("spec.resources.limits.memory: %dMi holds %dMi of data, but a server has %dMi that cannot "+
			"be evicted with this maxmemory and maxmemory-policy; raise the limit, or delete keys", limit>>20, capacity>>20, data>>20))
	}
	return nil
}

// lowersMemoryLimit reports whether the spec has a lower limit than the pods, and its rollout has not started.
func (p *pass) lowersMemoryLimit(ctx context.Context) bool {
	want, has := p.memoryLimits(ctx)
	return want > 0 && (has == 0 || want < has) && cmp.Or(p.fleet.revision, p.g.Status.Revision) != p.g.revision()
}
