package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// resyncTimeout counts from the last progress of the group's servers.
const resyncTimeout = 20 * time.Minute

// repairReplicas syncs each replica that differs in full, one at a time, and marks it as repaired in c.
func repairReplicas(ctx context.Context, s *admin.Session, c *Comparison, yes bool) error {
	state, err := s.LoadGroup(ctx, c.Group)
	if err != nil {
		return err
	}
	request := func(r *ReplicaComparison) fleet.Operation {
		op := s.NewOperation(fleet.OperationResync, []string{c.Group})
		op.Node, op.Resync = r.Node, fleet.Resync{Replica: r.Addr, Master: r.Master}
		return op
	}
	var differing []*ReplicaComparison
	var names, refused []string
	for i := range c.Replicas {
		r := &c.Replicas[i]
		if r.Differences() == 0 {
			continue
		}
		differing, names = append(differing, r), append(names, r.Name())
		if why := kinds.ResyncRefusal(state.Records, request(r)); why != "" && !slices.Contains(refused, why) {
			refused = append(refused, why)
		}
	}
	if err := admin.Refusal(refused); err != nil {
		return err
	}
	for _, r := range differing {
		s.Progressf("%s: %s", r.Name(), r.Diff)
		if len(r.Libraries) > 0 {
			s.Progressf("%s: these function libraries differ: %q", r.Name(), r.Libraries)
		}
	}
	if warning := c.Agreement(); warning != "" {
		s.Progressf("warning: %s", warning)
	}
	question := fmt.Sprintf("Group %s: replace the data on %s with the master's? Each replica restarts and syncs "+
		"in full, one at a time, and keeps its current files.", c.Group, strings.Join(names, " and "))
	if err := s.Confirm(ctx, yes, question); err != nil {
		return err
	}
	for _, r := range differing {
		if _, err := s.RunOperation(ctx, state, request(r), resyncTimeout); err != nil {
			return err
		}
		r.Repaired = true
	}
	return nil
}

// Name returns the replica's node and port.
func (r ReplicaComparison) Name() string {
	if r.Node == "" {
		return r.Addr.String()
	}
	return fleet.ShardMember{Node: r.Node, Port: r.Addr.Port}.Name()
}

// Agreement returns a warning if the replicas of a master agree with each other where they differ from it, or "".
func (c Comparison) Agreement() string {
	agreed := map[fleet.Addr]int64{}
	for _, r := range c.Replicas {
		agreed[r.Master] = max(agreed[r.Master], r.Agreed)
	}
	var sum int64
	for _, n := range agreed {
		sum += n
	}
	if sum == 0 {
		return ""
	}
	return fmt.Sprintf("the replicas agree against the master on %s, so the master may be the copy that is wrong. "+
		"A repair keeps the master's data; to keep the replicas' data instead, first run: "+
		"redfleet failover %s --skip-gate copies",
		text.Count(int(sum), "difference"), c.Group)
}
