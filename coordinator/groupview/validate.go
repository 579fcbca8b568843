package groupview

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/resync"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// maxNameRunes limits submitted names, in runes, and maxListed the length of submitted lists.
	maxNameRunes = 64
	maxListed    = 32
	// maxTimeout is the maximum of `redfleet failover --timeout`.
	maxTimeout = fleet.Duration(time.Hour)
	// maxOpen limits a group's unfinished submitted operations, which every coordinator must read.
	maxOpen = 10
)

// printable strips unprintable characters and truncates text to most runes.
func printable(text string, most int) string {
	kept := slices.DeleteFunc([]rune(text), func(r rune) bool { return !unicode.IsPrint(r) })
	return string(kept[:min(len(kept), most)])
}

// filterBounded returns up to maxListed elements that satisfy ok.
func filterBounded[T any](all []T, ok func(T) bool) (out []T) {
	for _, v := range all {
		if ok(v) && len(out) < maxListed {
			out = append(out, v)
		}
	}
	return out
}

func knownGate(g fleet.Gate) bool { return slices.Contains(fleet.Gates(), g) }

// requestOf builds an operation from an untrusted submission, copying only the fields that inbox i
// allows. The coordinator assigns id, because IDs order operations across groups.
func requestOf(state fleet.State, i fleet.Inbox, ask fleet.Submission, id string) (fleet.Operation, error) {
	asked := *ask.Request
	op := operation.New(id, printable(ask.By, maxNameRunes), state.Now, asked.Kind, slices.Compact(slices.Sorted(slices.Values(asked.Groups))))
	if err := checkScope(state, i, op); err != nil {
		return op, err
	}
	one := len(op.Groups) == 1
	switch kind := asked.Kind; {
	case ask.Settings != nil && (!i.Admin || kind != fleet.OperationSettings && kind != fleet.OperationRollout):
		return op, errors.New("changing settings needs the role admin")
	case kind == fleet.OperationFailover && one && asked.Release:
		op.Release = true
		return op, nil
	case kind == fleet.OperationFailover && one, kind == fleet.OperationShardFailover && one:
		return failoverOf(state, op, asked)
	case kind == fleet.OperationRollout && len(op.Groups) > 0:
		op.Rollout = asked.Rollout
		op.Rollout.Again = ask.Settings == nil
		op.Rollout.SkipGates = filterBounded(asked.Rollout.SkipGates, knownGate)
		return op, checkRollout(state, i, op)
	case kind == fleet.OperationSettings && ask.Settings != nil:
		return op, checkNoSharedOperation(state, i)
	case kind == fleet.OperationResync && i.Admin && one:
		op.Node, op.Resync = asked.Node, asked.Resync
		if !resync.HasServers(state, op) {
			return op, errors.New("the group has no such replica or master")
		}
		return op, nil
	case kind == fleet.OperationRotate && i.Admin:
		how := asked.Rotation
		op.Rotation = fleet.Rotation{Sealed: how.Sealed, Back: how.Back, Grace: max(how.Grace, 0), Without: filterBounded(how.Without, fleet.ValidName)}
		return op, nil
	case (kind == fleet.OperationDrain || kind == fleet.OperationUndrain) && i.Group == "":
		if !slices.Contains(state.KnownNodes(), asked.Node) {
			return op, errors.New("the fleet has no such node")
		}
		op.Groups, op.Node, op.Within, op.Extend = nil, asked.Node, max(asked.Within, 0), asked.Extend
		op.SkipGates = filterBounded(asked.SkipGates, knownGate)
		op.Skip = slices.DeleteFunc(asked.Skip, func(group string) bool { return !fleet.ValidName(group) })
		return op, nil
	}
	return op, fmt.Errorf("this role cannot request an operation of kind %q", printable(string(asked.Kind), maxNameRunes))
}

// checkScope rejects an operation that is outside i's scope or exceeds maxOpen.
func checkScope(state fleet.State, i fleet.Inbox, op fleet.Operation) error {
	if i.Group != "" && !slices.Equal(op.Groups, []string{i.Group}) {
		return fmt.Errorf("a role in group %s can request operations on that group only", i.Group)
	}
	if slices.ContainsFunc(op.Groups, func(group string) bool { _, known := state.Groups[group]; return !known }) {
		return errors.New("the fleet has no such group, or it has not been created yet")
	}
	open := filterBounded(operation.Open(state), func(other fleet.Operation) bool { return other.Ask != "" && slices.Equal(other.Groups, op.Groups) })
	if i.Group != "" && len(open) >= maxOpen {
		return fmt.Errorf("%d operations of group %s are still unfinished; see: redfleet operations", len(open), i.Group)
	}
	return nil
}

func failoverOf(state fleet.State, op, asked fleet.Operation) (fleet.Operation, error) {
	op.Node = asked.Node
	op.To = asked.To
	op.Force = filterBounded(asked.Force, fleet.ValidName)
	op.SkipGates = filterBounded(asked.SkipGates, knownGate)
	op.Within = min(max(asked.Within, 0), maxTimeout)
	layout := state.Groups[op.Groups[0]].Cluster
	if (layout != nil) != (op.Kind == fleet.OperationShardFailover) {
		return op, errors.New("per-shard switchovers are required for clusters and not supported for other groups")
	}
	if layout != nil {
		for _, s := range layout.Shards {
			if slices.Contains(asked.Cluster.Shards, s.Number) {
				op.Cluster.Shards = append(op.Cluster.Shards, s.Number)
			}
		}
	}
	namesMaster := fleet.ValidName(op.Node) || op.Node == "" && len(op.Cluster.Shards) > 0
	validTarget := op.To == "" || fleet.ValidName(op.To)
	if !namesMaster || !validTarget {
		return op, errors.New("the request does not specify which master to move, or has an invalid node name")
	}
	return op, nil
}

func checkRollout(state fleet.State, i fleet.Inbox, op fleet.Operation) error {
	if how := op.Rollout; min(how.Soak, how.MastersTogether, how.Notice) < 0 || how.Deadline <= 0 || how.MaxFailures < 0 || how.MaxUnavailable < 1 || how.MaxUnavailable > fleet.MaxUnavailable {
		return errors.New("the request has invalid rollout durations or limits")
	}
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		if _, asked := slices.BinarySearch(op.Groups, g.Name); !asked || !op.Rollout.Again {
			continue
		}
		if why := specdiff.CannotRestart(state, g); why != "" {
			return fmt.Errorf("group %q: %s", g.Name, why)
		}
	}
	return checkNoSharedOperation(state, i)
}

// checkNoSharedOperation rejects a group's submission during a multi-group operation, whose canary it could
// otherwise bypass.
func checkNoSharedOperation(state fleet.State, i fleet.Inbox) error {
	for _, op := range operation.Open(state) {
		if len(op.Groups) > 1 && slices.Contains(op.Groups, i.Group) && !op.Rotates() {
			return fmt.Errorf("operation %s covers several groups, including %s; try again when it has completed", op.ID, i.Group)
		}
	}
	return nil
}

// withHold returns op paused, resumed or aborted, if inbox i allows that.
func withHold(state fleet.State, i fleet.Inbox, op fleet.Operation, h fleet.Hold, by string) (fleet.Operation, error) {
	ofFleet := op.Kind == fleet.OperationReplace || op.Kind == fleet.OperationRekey || op.Kind == fleet.OperationNodeKeys || op.Part != "" || op.Drill != ""
	if i.Group != "" && (ofFleet || !slices.Equal(op.Groups, []string{i.Group})) {
		return op, fmt.Errorf("operation %s is not limited to group %s, so this needs the role operator in the whole fleet", op.ID, i.Group)
	}
	if h.Resume {
		return rollout.Resume(op, filterBounded(h.SkipGates, knownGate))
	}
	if by == "" { // an empty name would mean not paused
		by = "an operator"
	}
	if h.Abort {
		return rollout.Abort(state, op, by)
	}
	return kinds.All().Pause(op, by)
}

// withSettings returns rec with the submitted settings, or an error if a group admin may not apply
// them.
func withSettings(rec fleet.SpecRecord, group string, asked fleet.SubmittedSettings) (fleet.SpecRecord, error) {
	i := slices.IndexFunc(rec.Spec.Groups, func(g fleet.GroupSpec) bool { return g.Name == group })
	if i < 0 {
		return rec, fmt.Errorf("the spec has no group %s", group)
	}
	next := rec
	next.Spec = rec.Spec.WithDefaults()
	next.Spec.Groups = slices.Clone(next.Spec.Groups)
	is := next.Spec.Groups[i]
	if len(specdiff.Diff(is, asked.Was)) > 0 {
		return rec, fmt.Errorf("the spec of group %s has changed since the plan was created; plan again", group)
	}
	why := specdiff.BeyondGroup(is, asked.Next)
	next.Spec.Groups[i] = specdiff.WithOwn(is, asked.Next)
	if wrong := operation.NewlyWrong(rec.Of(is).Spec, rec.Of(next.Spec.Groups[i]).Spec); wrong != "" {
		why = append(why, wrong)
	}
	if len(why) > 0 {
		return rec, errors.New(strings.Join(why, "; "))
	}
	return next, nil
}

// auditOf returns the audit entry for an accepted submission. The coordinator sets the command,
// groups and operation; the other details are the submitter's claims.
func auditOf(ask fleet.Submission, op fleet.Operation, id string, now time.Time) fleet.Audit {
	a := fleet.Audit{ID: id, At: now, Who: printable(ask.By, maxNameRunes), Via: "command line", Name: commandOf(ask, op),
		Args: []string{}, Groups: append([]string{}, op.Groups[:min(len(op.Groups), maxListed)]...), Operations: []string{op.ID}}
	if ask.Audit == nil {
		return a
	}
	a = withClaims(a, *ask.Audit)
	if s := ask.Settings; s != nil && ask.Hold == nil {
		lines := specdiff.Diff(s.Was, s.Next)
		for _, l := range lines[:min(len(lines), maxListed)] {
			a.Changes = append(a.Changes, printable(op.Groups[0]+": "+l.Change(), maxNameRunes))
		}
	}
	return a
}

// withClaims returns a with the caller, arguments and plan that a submitter claims, shortened.
func withClaims(a, claimed fleet.Audit) fleet.Audit {
	short := func(text string) string { return printable(text, maxNameRunes) }
	a.Who, a.Accessor, a.From, a.Via = short(claimed.Who), short(claimed.Accessor), short(claimed.From), short(claimed.Via)
	a.Plan, a.Args = short(claimed.Plan), []string{}
	for _, arg := range claimed.Args[:min(len(claimed.Args), maxListed)] {
		a.Args = append(a.Args, short(arg))
	}
	return a
}

// describeHold returns the command that h stands for, and the word for its event.
func describeHold(h fleet.Hold) (command, done string) {
	switch {
	case h.Resume:
		return "operations resume", "resumed"
	case h.Abort:
		return "operations abort", "aborted"
	}
	return "operations pause", "paused"
}

func commandOf(ask fleet.Submission, op fleet.Operation) string {
	switch {
	case ask.Hold != nil:
		command, _ := describeHold(*ask.Hold)
		return command
	case ask.Settings != nil:
		return "apply"
	case op.Rotation.Sealed != "":
		return "credentials rotate"
	case op.Rotation.Back:
		return "credentials revert"
	}
	return map[fleet.OperationKind]string{fleet.OperationFailover: "failover", fleet.OperationShardFailover: "failover", fleet.OperationRollout: "restart",
		fleet.OperationDrain: "drain", fleet.OperationUndrain: "undrain", fleet.OperationRotate: "credentials finish",
		fleet.OperationResync: "compare"}[op.Kind]
}
