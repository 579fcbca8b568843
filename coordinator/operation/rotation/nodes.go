package rotation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// nodesWith returns the nodes with a matching member, sorted.
func nodesWith(members []health.Member, such func(health.Member) bool) (nodes []string) {
	for _, i := range members {
		if such(i) {
			nodes = append(nodes, i.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// keysUnknown reports whether the node has no readable report, which would list its keys.
func keysUnknown(state fleet.State, node string) bool {
	return len(state.Reports[node].Report.Keys) == 0
}

// nodesBehind returns the nodes with an instance that lacks its group's newest secret.
func nodesBehind(state fleet.State, members []health.Member) []string {
	return nodesWith(members, func(i health.Member) bool {
		return i.Last.SecretVersion < state.Groups[i.Goal.Group].CredentialsVersion || keysUnknown(state, i.Node)
	})
}

// whyAhead returns a reason to wait if a node has a secret that Consul has lost. See own.
func whyAhead(state fleet.State, members []health.Member) string {
	nodes := nodesWith(members, func(i health.Member) bool {
		return i.Last.SecretVersion > state.Groups[i.Goal.Group].CredentialsVersion
	})
	if len(nodes) == 0 {
		return ""
	}
	return "waiting to recover a secret from " + nodes[0] + " that Consul has lost"
}

func outside(nodes, without []string) []string {
	return slices.DeleteFunc(nodes, func(node string) bool { return slices.Contains(without, node) })
}

// awaited returns what blocks a rotation's next step, or "".
func awaited(state fleet.State, op fleet.Operation, group string) string {
	for _, other := range operation.Open(state) {
		if (other.Kind == fleet.OperationFailover || other.Kind == fleet.OperationShardFailover) && operation.Begun(other) && slices.Contains(other.Groups, group) {
			return "waiting for switchover " + other.ID // it logged in with the current password
		}
	}
	for _, node := range nodesBehind(state, health.Members(state, group)) {
		named := slices.Contains(op.Rotation.Without, node)
		switch {
		case named && !runs(assess.Group(state, group), node):
		case health.IsOnline(state, node):
			return "waiting for " + node
		case named:
			return "waiting for " + node + ", which would be locked out: its instances are running but its agent is not reporting; start " +
				"the agent or stop the instances"
		case op.Kind == fleet.OperationUsers:
			return "waiting for " + node + ", whose agent is not reporting; to continue without it, which loses no data, " +
				"apply the spec with --without " + node
		default:
			return fmt.Sprintf("waiting for %s, whose agent is not reporting; to continue without it, which loses no data: "+
				"redfleet credentials finish %s --without %s --grace %s",
				node, op.Rotation.Args(group), node, op.Rotation.Grace)
		}
	}
	return ""
}

// waitForNodes waits, or halts if an awaited node's agent keeps failing. Any action counts, since a
// failure delays later actions on its instance.
func waitForNodes(state fleet.State, op fleet.Operation, why string, nodes []string) (operation.Step, bool) {
	nodes = outside(nodes, op.Rotation.Without)
	return operation.WaitUnlessFailing(state, op, why, func(node string, _ fleet.Failure) bool { return slices.Contains(nodes, node) })
}

// runs reports whether the node has a master, a connected replica or a healthy sentinel.
func runs(a fleet.Assessment, node string) bool {
	serves := func(s fleet.ShardStatus) bool {
		return s.Master != nil && s.Master.Node == node || slices.ContainsFunc(s.Replicas, func(r fleet.ReplicaStatus) bool { return r.Node == node && r.Link == "up" })
	}
	return serves(fleet.ShardStatus{Master: a.Master, Replicas: a.Replicas}) || slices.ContainsFunc(a.Shards, serves) ||
		slices.ContainsFunc(a.Sentinels, func(s fleet.SentinelStatus) bool { return s.Node == node && s.OK })
}

func failedLogins(state fleet.State, group string) (hosts []string) {
	for _, i := range health.Members(state, group) {
		hosts = append(hosts, i.Last.FailedLogins...)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// logsPasswords reports whether i is a Redis 6 sentinel, which logs the value of SENTINEL SET
// auth-pass (promise secrets-stay-secret).
func logsPasswords(i health.Member) bool {
	return i.Last.Sentinel != nil && strings.HasPrefix(i.Last.Sentinel.Version, "6.")
}

// Refused returns why sec cannot be rotated as requested, or "".
func Refused(state fleet.State, sec fleet.Secret, how fleet.Rotation) string {
	group := sec.Group
	sec, found := sec.OfUser(how.User)
	if !found {
		return "group " + group + " has no user " + how.User + " with a password"
	}
	if how.Sealed == "" {
		return whyCannotContinue(state, sec, how)
	}
	if how.User == "" && sec.Users.Openness() != "" {
		return "the servers of group " + group + " require no password, so any client could read a new one; remove open from " +
			"[group.default_user] and apply the spec, which also replaces the password"
	}
	if sec.Second() != "" {
		return how.Whose(group) + " already has two passwords; first run redfleet credentials finish " + how.Args(group)
	}
	unknown := nodesWith(health.Members(state, group), func(i health.Member) bool { return keysUnknown(state, i.Node) })
	if nodes := outside(unknown, how.Without); len(nodes) > 0 {
		return "no agent has reported from " + strings.Join(nodes, ", ") + "; start it first, or exclude an offline node with --without"
	}
	if nodes := nodesWith(health.Members(state, group), logsPasswords); len(nodes) > 0 {
		return "the sentinels on " + strings.Join(nodes, ", ") + " run Redis 6, which would write the new password into its log; upgrade the group's engine to 7.0 or newer first"
	}
	if state.Groups[group].Adopted.Sharing() != nil {
		return "sentinels not managed by redfleet also monitor group " + group + " and would be locked out; first run redfleet adopt " + group + " --leave-shared"
	}
	return whyUnmoved(state, group)
}

// whyCannotContinue returns why there is no rotation to finish or revert, or "".
func whyCannotContinue(state fleet.State, sec fleet.Secret, how fleet.Rotation) string {
	whose, args := how.Whose(sec.Group), how.Args(sec.Group)
	if sec.Second() != "" {
		if how.Back && sec.Back {
			return whose + " was already rolled back to its old password; run redfleet credentials finish " + args + " to remove the other one"
		}
		return ""
	}
	if how.Back {
		return whose + " has one password, and previous passwords are not stored; if you have the old one: redfleet credentials rotate " + args + " --password-file FILE"
	}
	if len(earlierRotations(state, how.Kind(), []string{sec.Group}, how.User)) == 0 {
		return whose + " has one password, and no rotation is in progress"
	}
	return ""
}
