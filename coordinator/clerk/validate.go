package clerk

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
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

// requestOf builds an operation from an untrusted submission, copying only the fields that inbox d
// allows. The coordinator assigns id, because IDs order operations across groups.
func requestOf(w fleet.State, d fleet.Inbox, ask fleet.Submission, id string) (fleet.Operation, error) {
	asked := fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{d.Group}, Node: ask.From, To: ask.To, Force: ask.Force, Within: ask.Within}
	if ask.Request != nil {
		asked = *ask.Request
	}
	r := operation.New(id, printable(ask.By, maxNameRunes), w.Now, asked.Kind, slices.Compact(slices.Sorted(slices.Values(asked.Groups))))
	if err := checkScope(w, d, r); err != nil {
		return r, err
	}
	one := len(r.Groups) == 1
	switch kind := asked.Kind; {
	case ask.Settings != nil && (!d.Admin || kind != fleet.OperationSettings && kind != fleet.OperationRollout):
		return r, errors.New("changing settings needs the role admin")
	case kind == fleet.OperationFailover && one, kind == fleet.OperationShardFailover && one:
		return failoverOf(w, r, asked)
	case kind == fleet.OperationRollout && len(r.Groups) > 0:
		r.Rollout = asked.Rollout
		r.Rollout.Again, r.Rollout.SkipGates = ask.Settings == nil, filterBounded(asked.Rollout.SkipGates, knownGate)
		return r, checkRollout(w, d, r)
	case kind == fleet.OperationSettings && ask.Settings != nil:
		return r, checkNoSharedOperation(w, d)
	case kind == fleet.OperationRotate && d.Admin:
		how := asked.Rotation
		r.Rotation = fleet.Rotation{Sealed: how.Sealed, Back: how.Back, Grace: max(how.Grace, 0), Without: filterBounded(how.Without, fleet.ValidName)}
		return r, nil
	case (kind == fleet.OperationDrain || kind == fleet.OperationUndrain) && d.Group == "":
		if !slices.Contains(w.KnownNodes(), asked.Node) {
			return r, errors.New("the fleet has no such node")
		}
		r.Groups, r.Node, r.Within = nil, asked.Node, max(asked.Within, 0)
		r.Skip = slices.DeleteFunc(asked.Skip, func(group string) bool { return !fleet.ValidName(group) })
		return r, nil
	}
	return r, fmt.Errorf("this role cannot request an operation of kind %q", printable(string(asked.Kind), maxNameRunes))
}

// checkScope rejects an operation that is outside d's scope or exceeds maxOpen.
func checkScope(w fleet.State, d fleet.Inbox, r fleet.Operation) error {
	if d.Group != "" && !slices.Equal(r.Groups, []string{d.Group}) {
		return fmt.Errorf("a role in group %s can request operations on that group only", d.Group)
	}
	if slices.ContainsFunc(r.Groups, func(group string) bool { _, known := w.Groups[group]; return !known }) {
		return errors.New("the fleet has no such group, or it has not been created yet")
	}
	open := filterBounded(operation.Open(w), func(other fleet.Operation) bool { return other.Ask != "" && slices.Equal(other.Groups, r.Groups) })
	if d.Group != "" && len(open) >= maxOpen {
		return fmt.Errorf("%d operations of group %s are still unfinished; see: redfleet operations", len(open), d.Group)
	}
	return nil
}

func failoverOf(w fleet.State, r, asked fleet.Operation) (fleet.Operation, error) {
	r.Node, r.To, r.Force, r.Within = asked.Node, asked.To, filterBounded(asked.Force, fleet.ValidName), min(max(asked.Within, 0), maxTimeout)
	layout := w.Groups[r.Groups[0]].Cluster
	if (layout != nil) != (r.Kind == fleet.OperationShardFailover) {
		return r, errors.New("per-shard switchovers are required for clusters and not supported for other groups")
	}
	if layout != nil {
		for _, s := range layout.Shards {
			if slices.Contains(asked.Cluster.Shards, s.Number) {
				r.Cluster.Shards = append(r.Cluster.Shards, s.Number)
			}
		}
	}
	if !fleet.ValidName(r.Node) && (r.Node != "" || len(r.Cluster.Shards) == 0) || r.To != "" && !fleet.ValidName(r.To) {
		return r, errors.New("the request does not specify which master to move, or has an invalid node name")
	}
	return r, nil
}

func checkRollout(w fleet.State, d fleet.Inbox, r fleet.Operation) error {
	if how := r.Rollout; min(how.Soak, how.MastersTogether, how.Notice) < 0 || how.Deadline <= 0 || how.MaxFailures < 0 || how.MaxUnavailable < 1 || how.MaxUnavailable > fleet.MaxUnavailable {
		return errors.New("the request has invalid rollout durations or limits")
	}
	for _, g := range w.Spec.Spec.WithDefaults().Groups {
		if _, asked := slices.BinarySearch(r.Groups, g.Name); !asked || !r.Rollout.Again {
			continue
		}
		if why := specdiff.CannotRestart(w, g); why != "" {
			return fmt.Errorf("group %q: %s", g.Name, why)
		}
	}
	return checkNoSharedOperation(w, d)
}

// checkNoSharedOperation rejects a group's submission during a multi-group operation, whose canary it could
// otherwise bypass.
func checkNoSharedOperation(w fleet.State, d fleet.Inbox) error {
	for _, r := range operation.Open(w) {
		if len(r.Groups) > 1 && slices.Contains(r.Groups, d.Group) && !r.Rotates() {
			return fmt.Errorf("operation %s covers several groups, including %s; try again when it has completed", r.ID, d.Group)
		}
	}
	return nil
}

// withHold returns r paused or resumed, if inbox d allows that.
func withHold(d fleet.Inbox, r fleet.Operation, h fleet.Hold, by string) (fleet.Operation, error) {
	ofFleet := r.Kind == fleet.OperationReplace || r.Kind == fleet.OperationRekey || r.Kind == fleet.OperationNodeKeys || r.Part != "" || r.Drill != ""
	if d.Group != "" && (ofFleet || !slices.Equal(r.Groups, []string{d.Group})) {
		return r, fmt.Errorf("operation %s is not limited to group %s, so this needs the role operator in the whole fleet", r.ID, d.Group)
	}
	if h.Resume {
		return rollout.Resume(r, filterBounded(h.SkipGates, knownGate))
	}
	if by == "" { // an empty name would mean not paused
		by = "an operator"
	}
	return kinds.All().Pause(r, by)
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
func auditOf(ask fleet.Submission, r fleet.Operation, id string, now time.Time) fleet.Audit {
	a := fleet.Audit{ID: id, At: now, Who: printable(ask.By, maxNameRunes), Via: "command line", Verb: verbOf(ask, r),
		Args: []string{}, Groups: append([]string{}, r.Groups[:min(len(r.Groups), maxListed)]...), Operations: []string{r.ID}}
	said := ask.Audit
	if said == nil {
		return a
	}
	short := func(text string) string { return printable(text, maxNameRunes) }
	a.Who, a.Accessor, a.From, a.Via, a.Plan = short(said.Who), short(said.Accessor), short(said.From), short(said.Via), short(said.Plan)
	for _, arg := range said.Args[:min(len(said.Args), maxListed)] {
		a.Args = append(a.Args, short(arg))
	}
	if s := ask.Settings; s != nil && ask.Hold == nil {
		lines := specdiff.Diff(s.Was, s.Next)
		for _, l := range lines[:min(len(lines), maxListed)] {
			a.Changes = append(a.Changes, short(r.Groups[0]+": "+l.Change()))
		}
	}
	return a
}

func verbOf(ask fleet.Submission, r fleet.Operation) string {
	switch {
	case ask.Hold != nil && ask.Hold.Resume:
		return "operations resume"
	case ask.Hold != nil:
		return "operations pause"
	case ask.Settings != nil:
		return "apply"
	case r.Rotation.Sealed != "":
		return "credentials rotate"
	case r.Rotation.Back:
		return "credentials revert"
	}
	return map[fleet.OperationKind]string{fleet.OperationFailover: "failover", fleet.OperationShardFailover: "failover", fleet.OperationRollout: "restart",
		fleet.OperationDrain: "drain", fleet.OperationUndrain: "undrain", fleet.OperationRotate: "credentials finish"}[r.Kind]
}
