package spec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// ApplyOptions are the parameters of the commands that write a spec.
type ApplyOptions struct {
	PlanOptions
	admin.Confirmation `yes.help:"skip the confirmation prompt for changes that remove protection, evict keys, restart servers, or change members or TLS"`
	admin.Waiting      `timeout.default:"5m" wait.help:"wait until all checks pass, and show those still failing"`
	Remake             []string `flag:"remake" help:"recreate or remove a <GROUP> that has never served, even though it has data"`
}

// ApplyRequest is the request of [Apply]. Its File is a spec or a saved plan.
type ApplyRequest struct {
	Source
	ApplyOptions
	admin.FleetCreation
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
	Levels         []fleet.LevelChoice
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
	// Levels lists the durability levels that were chosen for new groups.
	Levels []fleet.LevelChoice `json:"levels,omitempty"`
	// Verified is true if `--wait` saw all checks pass.
	Verified bool `json:"verified"`
}

// Apply validates a spec and writes it with the operations that carry it out.
func Apply(ctx context.Context, c *admin.Client, r ApplyRequest, ui admin.UI) (_ *ApplyResult, err error) {
	s := c.Begin("apply", ui)
	defer s.End(&err)
	source, text, err := readSource(s, r.Source)
	if err = cmp.Or(r.Waiting.Validate(), err); err != nil {
		return nil, err
	}
	a := newApplier(s, r.ApplyOptions)
	a.creation, a.adjust = r.FleetCreation, r.Adjust
	if specdiff.IsSaved(text) {
		return a.applySaved(ctx, source, text, r.Given)
	}
	a.omitsTLS = r.omittingTLS(text)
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
			return nil, admin.Usagef("--%s is part of the plan %s; pass it to redfleet plan instead", name, source)
		}
	}
	a.asked, a.options.Yes = saved.Asked, true
	p, err := a.plan(ctx, "the spec in "+source, []byte(saved.Asked.Spec))
	if err != nil {
		return nil, err
	}
	if moved := saved.Outdated(a.Records, p.saved.Lines); len(moved) > 0 {
		return nil, admin.WithCode(admin.ExitLocked, fmt.Errorf("fleet %s has changed since %s was saved; "+
			"nothing was changed; run redfleet plan again:\n  %s", a.s.Fleet, source, strings.Join(moved, "\n  ")))
	}
	p.saved.Levels = saved.Levels // its spec names them
	return a.execute(ctx, p)
}

// execute shows a plan, asks for confirmation and writes the spec with check-and-set.
func (a *applier) execute(ctx context.Context, p specPlan) (*ApplyResult, error) {
	if err := admin.Refusal(p.Refused); err != nil {
		return nil, err
	}
	if err := a.CheckCreation(ctx, a.creation); err != nil {
		return nil, err
	}
	if err := a.s.UI.Show(ApplyPreview{a.s.Fleet, p.saved.Changes, p.Plan, p.initial, p.saved.Placement, p.saved.Levels}); err != nil {
		return nil, err
	}
	operations := pendingChanges(a.Records)
	if p.saved.Changes {
		if a.Records.Spec == nil && a.newFleetWarning != "" {
			a.s.UI.Progress(a.newFleetWarning)
		}
		if err := a.confirmPlan(ctx, p.Plan); err != nil {
			return nil, err
		}
		a.s.AuditPlan(p.saved)
		operations = Operations(p.Plan, a.asked, a.s.NewOperation)
		if err := a.submitSpec(ctx, p.record, operations); err != nil {
			return nil, err
		}
	}
	result := &ApplyResult{Fleet: a.s.Fleet, Changed: p.saved.Changes, Lines: append([]specdiff.Line{}, p.saved.Lines...),
		Operations: []string{}, Groups: append([]string{}, groupNames(p.record.Spec)...), Levels: p.saved.Levels}
	for _, op := range operations {
		result.Operations = append(result.Operations, op.ID)
	}
	if !a.options.Wait || len(result.Groups) == 0 { // a fleet without groups never passes the checks
		return result, nil
	}
	err := awaitApplied(ctx, a.s, a.options.Timeout, result.Groups, operations...)
	result.Verified = err == nil
	return result, err
}

func groupNames(spec fleet.Spec) []string {
	return names(spec.Groups, func(g fleet.GroupSpec) (string, bool) { return g.Name, true })
}

// pendingChanges returns the unfinished operations that reapplying the same spec waits for.
func pendingChanges(state fleet.State) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(state), func(op fleet.Operation) bool {
		return op.Kind != fleet.OperationRollout && op.Kind != fleet.OperationReshape && op.Kind != fleet.OperationScale && op.Kind != fleet.OperationTLS
	})
}

// confirmPlan asks for the name of each affected group that holds data but never served, and for confirmation if the
// plan has risks or the operator has not seen the spec.
func (a *applier) confirmPlan(ctx context.Context, p specdiff.Plan) error {
	for _, group := range slices.Sorted(maps.Keys(p.Data)) {
		q := admin.Question{Name: group, Text: fmt.Sprintf("Group %s has never served, but has data on %s. Its servers will be stopped. "+
			"The data is kept, and is reused if a\ngroup with that name is created again.", group, strings.Join(p.Data[group], ", "))}
		if !slices.Contains(a.options.Remake, group) && !a.s.UI.Confirm(ctx, q) {
			return admin.WithCode(admin.ExitPending,
				fmt.Errorf("group %s was not confirmed; nothing was changed; in a script, use --remake %[1]s", group))
		}
	}
	risks := describeRisks(p)
	for _, text := range risks {
		a.s.UI.Progress(text)
	}
	return a.s.Confirm(ctx, a.options.Yes || len(risks) == 0 && !a.unseen, "Apply these changes?")
}

// describeRisks lists how a plan can remove protection, keys, backups or a user, restart servers, move slots, or change
// members, TLS or a service.
func describeRisks(p specdiff.Plan) (risks []string) {
	risks = p.LostProtection()
	add := func(format string, args ...any) { risks = append(risks, fmt.Sprintf(format, args...)) }
	if rolled := ChangedGroups(p, true); len(rolled) > 0 {
		add("This needs a rolling restart of %s. Each master is switched over before it restarts, "+
			"which pauses writes for about 0.3 s.", text.Count(len(rolled), "group"))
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
		if r.Was.SameMembers(r.Group) && r.Was.Service == r.Group.Service && r.Was.Sentinel.Open == r.Group.Sentinel.Open {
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
		if l.Destructive {
			add("Group %s: %s (%s).", l.Group, l.Change(), l.Reason)
		}
	}
	for _, l := range p.UserLines("") {
		switch {
		case l.Destructive && l.Key == specdiff.OpenDefaultKey:
			add("Group %s will require a password: %s.", l.Group, l.Reason)
		case l.Destructive:
			add("Group %s: user %s will be removed: %s.", l.Group, strings.TrimPrefix(l.Key, "user."), l.Reason)
		}
	}
	return risks
}

// submitSpec writes a spec and its requests. For a group admin, it submits them to the coordinator,
// which assigns the request ID.
func (a *applier) submitSpec(ctx context.Context, rec fleet.SpecRecord, asked []fleet.Operation) (err error) {
	write := func() error { return writeWhileForming(ctx, a.Editor, rec, asked) }
	switch {
	case !a.s.IsGroupScoped():
		return write()
	case len(asked) != 1:
		return errors.New("nothing was changed: this changes more than the group's settings, and needs the role admin in the whole fleet")
	}
	op, settings := asked[0], fleet.SubmittedSettings{Was: a.Records.Spec.Spec.Groups[0], Next: rec.Spec.Groups[0]}
	asked[0], err = a.s.SubmitWith(ctx, op, fleet.Submission{Request: &op, Settings: &settings}, write)
	return err
}

// awaitApplied blocks until the operations are done and the groups are verified. Every failure has ExitCheckFailed,
// because other codes would suggest to a script that the spec was not applied.
func awaitApplied(ctx context.Context, s *admin.Session, timeout time.Duration, groups []string, asked ...fleet.Operation) (err error) {
	defer func() {
		if err != nil {
			err = admin.WithCode(admin.ExitCheckFailed, fmt.Errorf("the spec was applied but not verified: %w", err))
		}
	}()
	bounded, cancel := s.WithTimeout(ctx, timeout, groups...)
	defer cancel()
	for _, op := range asked {
		if _, err := s.Await(bounded, op, timeout); err != nil {
			return err
		}
	}
	now, err := s.Load(ctx) // load even after the timeout, to report what is missing
	if err != nil {
		return err
	}
	v, err := inspect.AwaitChecks(bounded, s, now, false, groups...)
	switch {
	case err != nil || v.OK:
		return err
	case ctx.Err() != nil:
		return errors.New("stopped waiting; the change continues in the background; redfleet verify shows the failing checks")
	}
	return fmt.Errorf("checks still fail after %s; see: redfleet verify", timeout)
}

// NewGroup describes a group that [EnsureGroup] may create.
type NewGroup struct {
	Name  string
	Nodes []string
	// Like is the group whose configuration is copied.
	Like fleet.GroupSpec
	admin.Engines
	admin.Confirmation
	admin.FleetCreation
	// Refusal, if set, is returned instead of creating the group.
	Refusal error
}

// EnsureGroup creates the group if the spec lacks it, as apply would, and waits until it is verified.
func EnsureGroup(ctx context.Context, s *admin.Session, g NewGroup) error {
	options := param.Defaults[ApplyRequest]().ApplyOptions
	options.Engines, options.Confirmation = g.Engines, g.Confirmation
	a := newApplier(s, options)
	a.unseen, a.restored, a.creation = true, g.Name, g.FleetCreation
	if err := a.open(ctx, ""); err != nil {
		return err
	}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: s.Fleet}}
	if a.Records.Spec != nil {
		spec = a.Records.Spec.Spec
	}
	switch _, exists := spec.Group(g.Name); {
	case exists && (len(g.Nodes) == 0 || a.Records.Groups[g.Name].Phase == fleet.PhaseServing):
		return nil
	case exists: // created by an earlier run
	case len(g.Nodes) == 0:
		return admin.Usagef("fleet %q has no group %q%s; to create it, add --nodes, such as --nodes n1,n2,n3",
			s.Fleet, g.Name, admin.DidYouMean(g.Name, groupNames(spec)))
	case g.Refusal != nil:
		return g.Refusal
	default:
		created := restore.GroupLike(g.Like, g.Name, g.Nodes, spec)
		created.Durability = g.Like.Durability // data files have no level to keep, so one is chosen
		if err := a.addGroup(ctx, spec, created); err != nil {
			return err
		}
	}
	// Do not wait for other groups: a broken one may be the reason for a restore.
	err := awaitApplied(ctx, s, options.Timeout, []string{g.Name})
	if err == nil {
		s.Progressf("fleet %s is verified: %s", s.Fleet, g.Name)
	}
	return err
}

func (a *applier) addGroup(ctx context.Context, spec fleet.Spec, g fleet.GroupSpec) error {
	p, err := a.planAddedGroup(ctx, spec, g)
	if err == nil {
		_, err = a.execute(ctx, p)
	}
	if err != nil {
		return err
	}
	a.s.Progressf("add group %s to your spec file; redfleet spec show prints it", g.Name)
	if users := fleet.UserNames(g.Users); len(users) > 0 {
		a.s.Progressf("its users (%s) get new credentials; see: redfleet credentials show %s --user NAME",
			strings.Join(users, ", "), g.Name)
	}
	return nil
}

// planAddedGroup plans one more group as if it were the only one. The other groups are neither checked nor changed, so
// their password files need not be on this machine, and a change that is pending for one of them is not started.
func (a *applier) planAddedGroup(ctx context.Context, spec fleet.Spec, g fleet.GroupSpec) (specPlan, error) {
	whole := fleet.Spec{Fleet: spec.Fleet, Groups: append(slices.Clone(spec.Groups), g)}
	_, problems := whole.Validate()
	for _, problem := range problems {
		if strings.HasPrefix(problem.Path, fmt.Sprintf("group[%d]", len(spec.Groups))) {
			return specPlan{}, fmt.Errorf("nothing was changed: group %s cannot be created like the original: %s; choose other nodes, or "+
				"apply the group yourself and restore without --nodes", g.Name, problem.Message)
		}
	}
	text, err := specfile.SpecText(fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{g}})
	if err != nil {
		return specPlan{}, err
	}
	stored := a.Records.Spec
	if stored == nil {
		return a.plan(ctx, "the spec of "+g.Name, text)
	}
	alone := *stored
	alone.Spec.Groups, a.Records.Spec = nil, &alone
	p, err := a.plan(ctx, "the spec of "+g.Name, text)
	a.Records.Spec = stored
	p.record.Spec.Groups = slices.Concat(spec.Groups, p.record.Spec.Groups)
	p.record.Passwords = stored.Passwords
	return p, err
}
