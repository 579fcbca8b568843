package scaling

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// Plan describes what a cluster operation would do. Its lists are never null.
type Plan struct {
	Group  string           `json:"group"`
	Shards []ShardPlan      `json:"shards"`
	Moves  []fleet.SlotMove `json:"moves"`
	// Refused and Warnings describe the blocking and the non-blocking problems.
	Refused  []string `json:"refused"`
	Warnings []string `json:"warnings"`

	layout *fleet.Layout
}

// ShardPlan describes the changes to one shard. Instance names have the form n1:6380.
type ShardPlan struct {
	Shard int `json:"shard"`
	// Slots and Then are the current and planned slots. Stay, Come and Go list the kept, added and removed instances.
	Slots fleet.Slots `json:"slots"`
	Then  fleet.Slots `json:"then"`
	Stay  []string    `json:"stay"`
	Come  []string    `json:"come"`
	Go    []string    `json:"go"`
	// Failover is set if the master is removed, which needs a switchover first. Leaves is set if the shard is removed.
	Failover bool `json:"failover"`
	Leaves   bool `json:"leaves"`
}

func newPlan(group string) Plan {
	return Plan{Group: group, Shards: []ShardPlan{}, Moves: []fleet.SlotMove{}, Refused: []string{}, Warnings: []string{}}
}

func (p Plan) refuse(format string, args ...any) Plan {
	p.Refused = append(p.Refused, fmt.Sprintf(format, args...))
	return p
}

// Changes reports whether the plan adds or removes an instance, or moves a slot.
func (p Plan) Changes() bool {
	return len(p.Moves) > 0 || slices.ContainsFunc(p.Shards, func(s ShardPlan) bool { return len(s.Come)+len(s.Go) > 0 })
}

// Scale plans the changes that make a cluster match want. leave lists shards to remove, which must
// own no slots.
func Scale(state fleet.State, want fleet.GroupSpec, leave ...int) Plan {
	v, why := viewOf(state, want.Name)
	if why != "" {
		return newPlan(want.Name).refuse("%s", why)
	}
	return v.plan(want, "", leave)
}

func (v view) plan(want fleet.GroupSpec, request string, leave []int) Plan {
	p, owners, old := newPlan(want.Name), v.owners(), v.rec.Cluster
	if why := cmp.Or(v.state.Dormant(want.Name), v.unmoved(), v.stillOwn(leave), v.stopsWrites(want), v.absent(want)); why != "" {
		return p.refuse("%s", why)
	}
	want.Port, want.Cluster = old.Port, old.Cluster
	from, nodes := v.placementInput(want)
	l, err := cluster.PlaceChange(v.rec.ID+request, from, want, nodes, v.emptyFirst(want, leave)...)
	if errors.Is(err, cluster.ErrDoesNotFit) {
		err = fmt.Errorf("%w; %s", err, capacityAdvice(want))
	}
	if err == nil {
		err = v.checkNewNodes(want, l)
	}
	if err != nil {
		return p.refuse("%s", err)
	}
	leaves := slices.ContainsFunc(l.Shards, func(s fleet.Shard) bool { return s.Leaves })
	if why := want.WhyFixedSlots(); why != "" && (leaves || v.needsRebalance(l)) {
		return p.refuse("%s", why)
	}
	l.Request = request
	if v.needsRebalance(l) {
		p.Moves = Even(l, owners)
	}
	p.show(v, l)
	if why := v.whyUnsettled(); why != "" {
		p.Warnings = append(p.Warnings, why+"; the slots to move will be recalculated once that is resolved")
	}
	if size := want.Config.Value("maxmemory"); want.Shards < old.Into(want).Shards && maxmemory(want.Config) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("all keys have to fit %d shards with maxmemory %s each; if they do not, the operation halts before it evicts any", want.Shards, size))
	}
	if want.Copies() == 1 && old.Replicas > 0 {
		p.Warnings = append(p.Warnings, "without replicas there is no failover: losing any node stops the cluster until the node is back")
	}
	return p
}

// needsRebalance reports whether to rebalance the slots because the set of shards changes, now or in an
// unfinished operation. Otherwise manual slot placement is kept.
func (v view) needsRebalance(l *fleet.Layout) bool {
	owners := v.owners()
	for _, s := range l.Shards {
		was, had := v.rec.Cluster.Shard(s.Number)
		returns, givesUpSlots := was.Leaves && !s.Leaves, s.Leaves && len(owners[s.Number]) > 0
		if !had || returns || givesUpSlots {
			return true
		}
	}
	last := v.state.Operations[v.rec.Cluster.Request]
	return len(last.Cluster.Moves) > 0 && (last.Phase == fleet.OperationJoining || last.Phase == fleet.OperationMoving)
}

// emptyFirst adds shards without slots to leave while there are too many shards.
func (v view) emptyFirst(want fleet.GroupSpec, leave []int) []int {
	leave = slices.Clone(leave)
	for _, s := range slices.Backward(v.now.Shards) {
		if len(v.now.Shards)-len(leave) > want.Shards && s.Master != nil && len(slots(s)) == 0 && !slices.Contains(leave, s.Number) {
			leave = append(leave, s.Number)
		}
	}
	return leave
}

func (v view) stillOwn(leave []int) string {
	for _, number := range leave {
		own, known := v.owners()[number]
		switch {
		case !known:
			return v.noShard(number)
		case v.whyUnsettled() != "":
			return fmt.Sprintf("shard %d may still own slots: %s", number, v.whyUnsettled())
		case len(own) > 0:
			return fmt.Sprintf("shard %d still owns %s; move them first (redfleet cluster move %s --slots %s --to SHARD), or empty and "+
				"remove the last shard: redfleet cluster scale %[3]s --shards N",
				number, text.Count(own.Count(), "slot"), v.rec.Name, own)
		}
	}
	return ""
}

func (v view) noShard(number int) string {
	var have []string
	for _, s := range v.now.Shards {
		have = append(have, strconv.Itoa(s.Number))
	}
	return fmt.Sprintf("cluster %s has no shard %d; its shards are %s", v.rec.Name, number, text.List(have))
}

// stopsWrites returns a refusal if min-replicas-to-write exceeds the replica count, which blocks
// writes (hazard D4). The old count matters too, because settings change first.
func (v view) stopsWrites(want fleet.GroupSpec) string {
	n, _ := strconv.Atoi(want.WithDurability().Value("min-replicas-to-write", "min-slaves-to-write")) // 0 if unset
	if have := min(want.Copies()-1, v.rec.Cluster.Replicas); n > have {
		return fmt.Sprintf("min-replicas-to-write is %d, so a master with %s would refuse writes; change it or the durability in a separate apply", n, text.Count(have, "replica"))
	}
	return ""
}

func (v view) absent(want fleet.GroupSpec) string {
	for _, node := range want.Nodes {
		switch {
		case slices.Contains(v.rec.Cluster.Nodes, node):
		case !v.isOnline(node):
			return fmt.Sprintf("no agent is reporting from %s; join the node first: redfleet join --key FILE --node %[1]s", node)
		case v.state.Drained(node):
			return fmt.Sprintf("%s is drained and accepts no new instances; run redfleet undrain %[1]s first", node)
		}
	}
	return ""
}

// checkNewNodes checks that the nodes new to the cluster can join it, comparing them with a node that has a
// live server.
func (v view) checkNewNodes(want fleet.GroupSpec, l *fleet.Layout) error {
	first := slices.DeleteFunc(l.OccupiedNodes(), func(node string) bool { return slices.Contains(v.rec.Cluster.OccupiedNodes(), node) })
	for _, node := range first {
		if why := v.rec.CannotJoin(want, v.state.Reports[node].Report); why != "" {
			return errors.New(why)
		}
		for _, i := range v.state.Reports[node].Report.Instances {
			if i.Group == want.Name && i.GroupID != v.rec.ID && i.Dataset != nil && i.Dataset.Present {
				return fmt.Errorf("%s has data of another group with the same name in directory %s: move it away first", node, i.ID)
			}
		}
	}
	want.Nodes = slices.Clone(want.Nodes)
	for _, i := range health.Live(v.now.Servers) {
		want.Nodes[0] = i.Node
	}
	var stop *elect.StopError
	if errors.As(elect.Unfit(v.state, want, first), &stop) {
		return fmt.Errorf("%s: %s; %s", stop.Found, stop.Why, stop.Do)
	}
	return nil
}

// show fills in the shards, from the moves and the next layout.
func (p *Plan) show(v view, l *fleet.Layout) {
	p.layout = l
	owners := v.owners()
	then := owners.After(p.Moves)
	for n, s := range l.Shards {
		one := ShardPlan{Shard: s.Number, Slots: owners[s.Number], Then: then[s.Number], Stay: []string{}, Come: []string{}, Go: []string{}, Leaves: s.Leaves}
		for _, member := range s.Members {
			switch _, _, had := v.rec.Cluster.Member(member.ID); {
			case !had:
				one.Come = append(one.Come, member.Name())
			case member.Leaves:
				master := v.now.Shards[n].Master
				one.Go = append(one.Go, member.Name())
				one.Failover = one.Failover || len(one.Then) > 0 && master != nil && master.ID == member.ID
			default:
				one.Stay = append(one.Stay, member.Name())
			}
		}
		p.Shards = append(p.Shards, one)
	}
}
