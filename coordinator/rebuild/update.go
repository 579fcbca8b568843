package rebuild

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// update collects the parts of one group that are newer in the offers than in Consul.
type update struct {
	rec     fleet.Group
	spec    fleet.GroupSpec
	secrets []fleet.Secret
	// parts names them for the event.
	parts []string
	// outdated are the kinds of operation that change these parts.
	outdated []fleet.OperationKind
}

func (u *update) notePart(part string, outdated ...fleet.OperationKind) {
	u.parts, u.outdated = append(u.parts, part), append(u.outdated, outdated...)
}

// updateGroup merges p, the group's records as rebuilt from the offers, into its record and its spec.
func (m merger) updateGroup(rec fleet.Group, p Plan) (Step, bool) {
	spec, named := m.specOf(rec.Name)
	u := update{rec: rec, spec: spec}
	if len(p.Groups) > 0 {
		u.takeShape(p.Groups[0], p.Spec.Groups[0], p.Goals)
		u.takeSecurity(p.Groups[0], p.Spec.Groups[0], p.Secrets)
		newest, _ := newestOf(p.Goals, rec.Name)
		u.takeSharing(newest.Shared)
		u.takeCutover(p.Groups[0], m.unchangedSinceSnapshot(rec, p))
		if named && m.unchangedSinceSnapshot(rec, p) {
			u.takePolicies(p.Spec.Groups[0])
		}
	}
	u.takeSettings(m.currentServers(rec))
	u.retire(m.goals)
	if len(u.parts) == 0 {
		return Step{}, false
	}
	s := m.endOperations(rec.Name, func(op fleet.Operation) bool {
		continues := u.rec.Cluster != nil && u.rec.Cluster.Request == op.ID
		return slices.Contains(u.outdated, op.Kind) && !continues
	})
	s.Groups, s.Secrets = []fleet.Group{u.rec}, u.secrets
	if named {
		s.Spec = m.specWith(u.spec, u.secrets)
	}
	return m.withEvent(s, rec.Name, strings.Join(u.parts, ", "), strings.Join(unfinished(rec.Name, p.Goals), "; ")), true
}

// takeCutover keeps a restored snapshot from reopening a group, or from changing who serves its addresses.
func (u *update) takeCutover(offered fleet.Group, newer bool) {
	order := []fleet.CutoverPhase{fleet.CutoverClosing, fleet.CutoverClosed, fleet.CutoverReopening, fleet.CutoverReopened}
	is, has := offered.Cutover, u.rec.Cutover
	if cmp.Or(cmp.Compare(is.ID, has.ID), slices.Index(order, is.Phase)-slices.Index(order, has.Phase)) > 0 {
		u.rec.Cutover = is
		u.notePart("its cutover")
	}
	if newer && !slices.Equal(offered.Inherited, u.rec.Inherited) {
		u.rec.Inherited = offered.Inherited
		u.notePart("inherited proxy addresses")
	}
}

func (u *update) takeShape(offered fleet.Group, spec fleet.GroupSpec, goals []fleet.Goal) {
	if u.rec.Phase != fleet.PhaseServing && offered.Phase == fleet.PhaseServing {
		u.rec.Phase = fleet.PhaseServing
		u.rec.Since = offered.Since
		u.rec.WriteProved = true
		u.rec.WhyWaiting = ""
		u.rec.Probe = ""
		u.notePart("its completed bootstrap")
	}
	if l := offered.Cluster; l != nil && u.rec.Cluster != nil && l.Change > u.rec.Cluster.Change {
		u.rec.Cluster, u.spec = l, l.Into(u.spec)
		u.notePart("shards and instances", fleet.OperationScale, fleet.OperationReshard, fleet.OperationRepair)
	}
	was := cmp.Or(u.rec.Members, &fleet.Membership{})
	if members := offered.Members; members != nil && members.Change > was.Change {
		newest, _ := newestOf(goals, u.rec.Name)
		members.Monitor = newest.Monitor
		members.SentinelPort = spec.Sentinel.Port
		members.Service = spec.Service
		members.Retired = nil
		u.rec.Members, spec.Prefer = members, u.spec.Prefer
		if !slices.Contains(spec.Nodes, spec.Prefer) {
			spec.Prefer = ""
		}
		u.spec = u.spec.WithShapeOf(spec)
		u.notePart("members", fleet.OperationReplace, fleet.OperationReshape)
	}
}

// takeSharing takes an adopted group's progress in leaving its shared sentinels. offered is nil once it has left them all.
func (u *update) takeSharing(offered *fleet.Shared) {
	if was := u.rec.Adopted.Sharing(); was == nil || offered != nil && progress(offered) <= progress(was) {
		return
	}
	adopted := *u.rec.Adopted
	adopted.Shared, u.rec.Adopted = offered, &adopted
	u.notePart("its progress in leaving the shared sentinels", fleet.OperationUnshare) // the coordinator starts another one for the rest
}

// unchangedSinceSnapshot reports whether all of Consul's goals for the group are older than the offers that p was rebuilt from.
func (m merger) unchangedSinceSnapshot(rec fleet.Group, p Plan) bool {
	for node, stored := range m.state.Goals {
		if plan.Server(m.state, rec, node) != nil && stored.Epoch >= p.Control.Committed {
			return false
		}
	}
	return !slices.ContainsFunc(p.Goals, func(g fleet.Goal) bool { return m.offers[g.Node].Goal.Omits(m.state.Goals[g.Node]) })
}

// takePolicies takes the parts of the spec that reach the goals without an operation, and so have no change counter.
func (u *update) takePolicies(offered fleet.GroupSpec) {
	if cmp.Or(u.spec.OnDrift, fleet.OnDriftLeave) != cmp.Or(offered.OnDrift, fleet.OnDriftLeave) {
		u.spec.OnDrift = offered.OnDrift
		u.notePart("on_drift")
	}
	if !reflect.DeepEqual(u.spec.Site, offered.Site) {
		u.spec.Site = offered.Site
		u.notePart("the servers of the other site")
	}
}

// retire lists the nodes that have an instance of the group and are not members, so that their goals keep it stopped.
func (u *update) retire(goals map[string]fleet.Goal) {
	if u.rec.Members == nil || len(u.rec.Members.Servers) == 0 {
		return
	}
	for _, node := range slices.Sorted(maps.Keys(goals)) {
		members := *u.rec.Members
		if slices.Contains(members.Nodes(), node) || !slices.ContainsFunc(goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == u.rec.ID }) {
			continue
		}
		members.Retired = append(slices.Clone(members.Retired), node)
		u.rec.Members = &members
		u.notePart("the removal of " + node)
	}
}

func (u *update) takeSecurity(offered fleet.Group, spec fleet.GroupSpec, secrets []fleet.Secret) {
	if offered.TLS.Step > u.rec.TLS.Step {
		u.rec.TLS, u.spec = offered.TLS, u.spec.WithTLSOf(spec)
		u.notePart("TLS stage "+string(offered.TLS.Stage), fleet.OperationTLS)
	}
	if len(secrets) == 0 || secrets[0].Version <= u.rec.CredentialsVersion {
		return
	}
	u.secrets, u.rec.CredentialsVersion = secrets, secrets[0].Version
	u.rec.TwoPasswords = offered.TwoPasswords
	u.rec.KeyNodes = offered.KeyNodes
	u.rec.UserList = offered.UserList
	u.spec = u.spec.WithUsersOf(spec)
	if secrets[0].TLS != nil {
		u.spec.Certificates = spec.Certificates
	}
	// The coordinator resumes a rotation that the secret shows to be unfinished.
	u.notePart("passwords, users and certificates", fleet.OperationUsers, fleet.OperationRotate, fleet.OperationRotateUser)
}

// currentServers returns the merged goals of the group's servers, from the nodes that are known to follow them.
func (m merger) currentServers(rec fleet.Group) (servers []fleet.InstanceGoal) {
	for _, node := range slices.Sorted(maps.Keys(m.goals)) {
		if _, offers := m.offers[node]; offers || m.current(node) {
			servers = append(servers, plan.Servers(fleet.State{Goals: m.goals}, rec, node)...)
		}
	}
	return servers
}

// takeSettings takes the newest settings and engine. A rollout that has not reached every server may have halted
// because of them, so the ones from before it are taken.
func (u *update) takeSettings(servers []fleet.InstanceGoal) {
	if len(servers) == 0 {
		return
	}
	was := cmp.Or(u.rec.Settings, &fleet.Settings{})
	oldest, newest := settingsRange(servers)
	if newest.Settings <= was.Change {
		return
	}
	next, partial := newest, oldest.Settings < newest.Restart
	if partial {
		next = oldest
	}
	if u.rec.Settings != nil && next.Settings <= was.Change && was.Rolling == nil {
		return
	}
	u.rec.Settings = &fleet.Settings{Change: next.Settings, Config: next.Config}
	u.spec = withConfig(u.spec, next.Config)
	if newest.Cluster != nil { // node_timeout is stored in the layout, but counted as a change of settings
		u.spec.Topology, u.spec.Cluster.NodeTimeout = fleet.Cluster, newest.Cluster.Cluster.NodeTimeout
		u.rec = u.rec.WithNodeTimeout(u.spec)
	}
	if next.Upgrade > 0 {
		u.rec.Settings.Upgrade = &fleet.Upgrade{Engine: next.EngineSpec(), Announced: true}
		u.spec = u.spec.WithEngine(next.EngineSpec())
	}
	u.notePart("settings and engine", fleet.OperationSettings, fleet.OperationRollout)
}

func settingsRange(servers []fleet.InstanceGoal) (oldest, newest fleet.InstanceGoal) {
	byChange := func(a, b fleet.InstanceGoal) int { return cmp.Compare(a.Settings, b.Settings) }
	return slices.MinFunc(servers, byChange), slices.MaxFunc(servers, byChange)
}

// withConfig returns a spec that yields the directives. It keeps its durability if they include what that sets.
// Synchronous durability is recognized from the directives alone.
func withConfig(g fleet.GroupSpec, all fleet.Directives) fleet.GroupSpec {
	all = all.WithoutChosenMemory()
	if all.Synchronous() {
		seconds, _ := strconv.Atoi(all.Value("min-replicas-max-lag")) // one less than max_lag; verified below
		g.Durability, g.MaxLag = fleet.Synchronous, fleet.Duration(time.Duration(seconds+1)*time.Second)
	}
	g.Config, g.Modules = nil, all.Modules()
	implied := g.WithDurability()
	g.Config = maps.Clone(all)
	maps.DeleteFunc(g.Config, func(name string, _ []string) bool { return len(implied[name]) > 0 })
	if !g.WithDurability().Equal(all) {
		return g.WithDirectives(all)
	}
	return g
}
