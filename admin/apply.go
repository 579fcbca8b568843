package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// ApplyOptions are the parameters of the commands that write a spec.
type ApplyOptions struct {
	PlanOptions
	Confirmation `yes.help:"skip the confirmation prompt for changes that can evict keys, restart servers or change members"`
	Waiting      `timeout.default:"5m" wait.help:"wait until all checks pass, and show those still failing"`
	Remake       []string `flag:"remake" help:"recreate or remove a <GROUP> that has never served, even though it has data"`
}

// ApplyRequest is the request of [Client.Apply]. Its File is a spec or a saved plan.
type ApplyRequest struct {
	Source
	ApplyOptions
	Given param.Given
}

// Prompts returns false, because only some plans need confirmation.
func (ApplyRequest) Prompts() bool { return false }

// ApplyPreview is what an apply is about to change, if Changes is true.
type ApplyPreview struct {
	Fleet          string
	Changes        bool
	Plan           specdiff.Plan
	InitialMasters map[string]string
	Placement      []fleet.Choice
}

// ApplyResult is the JSON of `apply` and `spec revert`.
type ApplyResult struct {
	Fleet string `json:"fleet"`
	// Changed is true if the spec was written. Lines lists the changes.
	Changed bool            `json:"changed"`
	Lines   []specdiff.Line `json:"lines"`
	// Operations lists the IDs of the operations that carry them out. Groups lists the groups of the spec.
	Operations []string `json:"operations"`
	Groups     []string `json:"groups"`
	// Verified is true if `--wait` saw all checks pass.
	Verified bool `json:"verified"`
}

// Apply validates a spec and writes it with the operations that carry it out.
func (c *Client) Apply(ctx context.Context, r ApplyRequest, ui UI) (_ *ApplyResult, err error) {
	s := c.Begin("apply", ui)
	defer s.end(&err)
	source, text, err := s.readSource(r.Source)
	if err = cmp.Or(r.Waiting.validate(), err); err != nil {
		return nil, err
	}
	a := s.newApplier(r.ApplyOptions)
	if specdiff.IsSaved(text) {
		return a.applySaved(ctx, source, text, r.Given)
	}
	return a.applySpec(ctx, source, text)
}

func (a *applier) applySpec(ctx context.Context, source string, text []byte) (*ApplyResult, error) {
	p, err := a.plan(ctx, source, text)
	if err != nil {
		return nil, err
	}
	return a.execute(ctx, p)
}

// applySaved recomputes a saved plan and applies it if the result is unchanged.
func (a *applier) applySaved(ctx context.Context, source string, text []byte, given param.Given) (*ApplyResult, error) {
	saved, err := specdiff.ReadSaved(source, text)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"soak", "deadline", "max-unavailable", "max-failures", "skip-gate", "masters-together",
		"notice", "initial-master", "settings", "end-clear-clients", "without"} {
		if given.Has(name) {
			return nil, Usagef("--%s is part of the plan %s; pass it to redfleet plan instead", name, source)
		}
	}
	a.asked, a.options.Yes = saved.Asked, true
	p, err := a.plan(ctx, "the spec in "+source, []byte(saved.Asked.Spec))
	if err != nil {
		return nil, err
	}
	if moved := saved.Moved(a.now, p.saved.Lines); len(moved) > 0 {
		return nil, WithCode(ExitLocked, fmt.Errorf("fleet %s has changed since %s was saved; nothing was changed; run redfleet plan again:\n  %s", a.s.name, source, strings.Join(moved, "\n  ")))
	}
	return a.execute(ctx, p)
}

// execute shows a plan, asks for confirmation and writes the spec with check-and-set.
func (a *applier) execute(ctx context.Context, p specPlan) (*ApplyResult, error) {
	if err := refusal(p.Refused); err != nil {
		return nil, err
	}
	if err := a.s.ui.Show(ApplyPreview{a.s.name, p.saved.Changes, p.Plan, p.initial, p.saved.Placement}); err != nil {
		return nil, err
	}
	operations := pendingChanges(a.now)
	if p.saved.Changes {
		if a.now.Spec == nil && a.newFleetWarning != "" {
			a.s.ui.Progress(a.newFleetWarning)
		}
		if err := a.confirmPlan(ctx, p.Plan); err != nil {
			return nil, err
		}
		a.s.auditPlan(p.saved)
		operations = Requests(p.Plan, a.asked, a.s.newOperation)
		if err := a.submitSpec(ctx, p.record, operations); err != nil {
			return nil, err
		}
	}
	result := &ApplyResult{Fleet: a.s.name, Changed: p.saved.Changes, Lines: append([]specdiff.Line{}, p.saved.Lines...),
		Operations: []string{}, Groups: append([]string{}, groupNames(p.record.Spec)...)}
	for _, op := range operations {
		result.Operations = append(result.Operations, op.ID)
	}
	if !a.options.Wait {
		return result, nil
	}
	err := a.s.awaitApplied(ctx, a.options.Timeout, result.Groups, operations...)
	result.Verified = err == nil
	return result, err
}

func groupNames(spec fleet.Spec) []string {
	return names(spec.Groups, func(g fleet.GroupSpec) (string, bool) { return g.Name, true })
}

// pendingChanges returns the unfinished operations that reapplying the same spec waits for.
func pendingChanges(w fleet.World) []fleet.Request {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Request) bool {
		return r.Kind != fleet.RequestRollout && r.Kind != fleet.RequestReshape && r.Kind != fleet.RequestScale && r.Kind != fleet.RequestTLS
	})
}

// confirmPlan asks for the name of each affected group that holds data but never served, and for confirmation if the
// plan has risks or the operator has not seen the spec.
func (a *applier) confirmPlan(ctx context.Context, p specdiff.Plan) error {
	for _, group := range slices.Sorted(maps.Keys(p.Data)) {
		q := Question{Name: group, Text: fmt.Sprintf("Group %s has never served, but has data on %s. Its servers will be stopped. "+
			"The data is kept, and is reused if a\ngroup with that name is created again.", group, strings.Join(p.Data[group], ", "))}
		if !slices.Contains(a.options.Remake, group) && !a.s.ui.Confirm(ctx, q) {
			return WithCode(ExitPending, fmt.Errorf("group %s was not confirmed; nothing was changed; in a script, use --remake %[1]s", group))
		}
	}
	risks := describeRisks(p)
	for _, text := range risks {
		a.s.ui.Progress(text)
	}
	return a.s.confirm(ctx, a.options.Yes || len(risks) == 0 && !a.unseen, "Apply these changes?")
}

// describeRisks lists how a plan can remove keys, backups or a user, restart servers, move slots, or change members, TLS
// or a service.
func describeRisks(p specdiff.Plan) (risks []string) {
	add := func(format string, args ...any) { risks = append(risks, fmt.Sprintf(format, args...)) }
	if rolled := ChangedGroups(p, true); len(rolled) > 0 {
		add("This needs a rolling restart of %s. Each master is switched over before it restarts, "+
			"which pauses writes for about 0.3 s.", health.Count(len(rolled), "group"))
	}
	for _, s := range p.Set {
		if u := s.Upgrade; u != nil && u.NoReturn != "" {
			add("Group %s: the switchover is the point of no return, because %s.", s.Group.Name, u.NoReturn)
		}
		if s.Evicts != "" {
			add("Group %s: %s.", s.Group.Name, s.Evicts)
		}
	}
	for _, r := range p.Reshape {
		if r.Was.SameMembers(r.Group) && r.Was.Service == r.Group.Service {
			continue
		}
		for _, l := range r.Lines() {
			add("Group %s, on %s: %s (%s).", l.Group, strings.Join(l.Nodes, " "), l.Change(), l.Reason)
		}
	}
	for _, l := range p.TLS {
		add("Group %s: %s (%s).", l.Group, l.Change(), l.Reason)
	}
	for _, s := range p.Scale {
		if l := s.Lines()[0]; l.Effect == specdiff.MovesData {
			add("Cluster %s will be scaled online (%s).", l.Group, l.Reason)
		}
	}
	for _, l := range p.BackupLines("") {
		if strings.HasPrefix(l.Reason, specdiff.RemovesBackups) {
			add("Group %s: %s (%s).", l.Group, l.Change(), l.Reason)
		}
	}
	for _, l := range p.UserLines("") {
		if l.Reason == specdiff.EndsUser {
			add("Group %s: user %s will be removed: %s.", l.Group, strings.TrimPrefix(l.Key, "user."), l.Reason)
		}
	}
	return risks
}

// submitSpec writes a spec and its requests. For a group admin, it submits them to the coordinator,
// which assigns the request ID.
func (a *applier) submitSpec(ctx context.Context, rec fleet.SpecRecord, asked []fleet.Request) (err error) {
	write := func() error { return a.writeWhileForming(ctx, rec, asked) }
	switch {
	case !a.s.groupScoped():
		return write()
	case len(asked) != 1:
		return errors.New("nothing was changed: this changes more than the group's settings, and needs the role admin in the whole fleet")
	}
	r, settings := asked[0], fleet.AskedSettings{Was: a.now.Spec.Spec.Groups[0], Next: rec.Spec.Groups[0]}
	asked[0], err = a.s.access.submit(ctx, r, fleet.Ask{Request: &r, Settings: &settings}, write)
	return err
}

// awaitApplied blocks until the operations are done and the groups are verified. Every failure has ExitCheckFailed,
// because other codes would suggest to a script that the spec was not applied.

func (s *Session) awaitApplied(ctx context.Context, timeout time.Duration, groups []string, asked ...fleet.Request) (err error) {
	defer func() {
		if err != nil {
			err = WithCode(ExitCheckFailed, fmt.Errorf("the spec was applied but not verified: %w", err))
		}
	}()
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, r := range asked {
		if _, err := s.await(bounded, r, timeout); err != nil {
			return err
		}
	}
	now, err := s.Load(ctx) // load even after the timeout, to report what is missing
	if err != nil {
		return err
	}
	v, err := s.awaitChecks(bounded, now, false, groups...)
	switch {
	case err != nil || v.OK:
		return err
	case ctx.Err() != nil:
		return errors.New("stopped waiting; the change continues in the background; redfleet verify shows the failing checks")
	}
	return fmt.Errorf("checks still fail after %s; see: redfleet verify", timeout)
}
