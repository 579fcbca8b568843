package spec

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/agent/directives"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/config/placement"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// applier holds the state of apply, or of a command that plans the same way.
type applier struct {
	s       *admin.Session
	options ApplyOptions
	// asked holds the options that are stored in a saved plan.
	asked specdiff.Asked
	where speccheck.Options
	// unseen is set if the spec is not from the operator's own file.
	unseen bool
	// restored is Planner.Restored.
	restored string
	// chosen has the levels of the new groups whose spec names none.
	chosen []fleet.LevelChoice
	// omitsTLS lists the groups for which a file names no TLS mode.
	omitsTLS []string
	// adjust is Source.Adjust.
	adjust func(fleet.Spec) fleet.Spec
	// revisions caches the result of history.
	revisions []revisions.Revision
	// newFleetWarning is reported if the spec creates the fleet.
	newFleetWarning string
	creation        admin.FleetCreation
	// editor is set once the fleet is read; failed is the read error.
	*admin.Editor
	failed error
}

func newApplier(s *admin.Session, o ApplyOptions) *applier {
	return &applier{s: s, options: o,
		where: speccheck.Options{RedisServer: o.RedisServer, ValkeyServer: o.ValkeyServer, Host: s.EnginePaths,
			Files: s.Files, Find: s.FindEngine},
		asked: specdiff.Asked{InitialMaster: o.InitialMaster, Settings: o.Settings, Rollout: o.Rollout(s),
			Without: o.Without, EndClearClients: o.EndClearClients}}
}

// specPlan is the result of planning a spec.
type specPlan struct {
	specdiff.Plan
	initial map[string]string
	// record is what apply would write. It is zero if anything is refused.
	record fleet.SpecRecord
	saved  specdiff.Saved
}

// open reads the named fleet, or the default fleet, once for both validation and the write.
func (a *applier) open(ctx context.Context, name string) error {
	if a.Editor == nil && a.failed == nil {
		a.s.Fleet = name
		a.Editor, a.failed = a.s.Edit(ctx)
	}
	return a.failed
}

// checkSpec parses and validates a spec. Problems are rechecked against the live fleet if Consul is
// reachable: settings already in use are not errors, and the nodes may have a different engine.
func (a *applier) checkSpec(ctx context.Context, source string, text []byte) (fleet.Spec, error) {
	if err := a.checkGroupAdminFirst(ctx, source, text); err != nil {
		return fleet.Spec{}, err
	}
	a.where.Fallback = func(ctx context.Context, name, _ string) (engine.Engine, error) {
		spec, _, _ := specfile.ParseSpec(source, text) // an engine is only needed for a valid spec
		return a.findOnNodes(ctx, spec.Fleet.Name, name)
	}
	a.where.Levels = func(spec fleet.Spec, unnamed []string) (map[string]speccheck.Level, error) {
		return a.findLevels(ctx, source, text, spec, unnamed)
	}
	r, err := speccheck.Text(ctx, source, text, a.where)
	if err != nil {
		return r.Spec, err
	}
	name := r.Spec.Fleet.Name
	if len(r.Spec.Groups) == 1 {
		a.s.Group = r.Spec.Groups[0].Name
	}
	if name != "" && (!r.OK() || len(r.Asked) > 0) && a.open(ctx, name) == nil {
		r.ForRunningFleet(a.Records)
	}
	if a.s.IsGroupScoped() { // a group admin's spec cannot change the password, so the file is optional
		r.Errors = slices.DeleteFunc(r.Errors, func(p fleet.Problem) bool { return strings.HasSuffix(p.Path, "password.file") })
	}
	if r.Stopped && r.OK() { // checking stopped at errors that were then dismissed
		a.where.Exhaustive = true
		return a.checkSpec(ctx, source, text)
	}
	reportProblems(a.s, source, r)
	if !r.OK() {
		return r.Spec, &admin.InvalidSpecError{Source: source, Problems: specfile.FormatAll(source, r.Errors)}
	}
	if a.newFleetWarning, err = a.s.Target.CheckSpecFleet(name, source); err != nil {
		return r.Spec, err
	}
	return r.Spec, a.open(ctx, name)
}

// findOnNodes returns the engine of a node whose agent has the fleet key, as a coordinator's node does.
func (a *applier) findOnNodes(ctx context.Context, fleetName, name string) (engine.Engine, error) {
	if err := a.open(ctx, fleetName); err != nil {
		return engine.Engine{}, err
	}
	key, err := a.s.SealingKey(ctx, a.Records)
	if err != nil {
		return engine.Engine{}, fmt.Errorf("asking a node instead needs the fleet key: %w", err)
	}
	var agents []string
	for _, node := range slices.Sorted(maps.Keys(a.Records.Reports)) {
		if r := a.Records.Reports[node]; r.Alive && !r.Report.OwnKey && a.Records.WhyUnresponsive(node) == "" {
			agents = append(agents, r.Report.HTTPAddress())
		}
	}
	return directives.FinderVia(a.s.Dialer, key, agents)(ctx, name, "")
}

// plan compares the spec in text with the fleet.
func (a *applier) plan(ctx context.Context, source string, text []byte) (p specPlan, err error) {
	if err := admin.CheckRollout(a.asked.Rollout); err != nil {
		return p, err
	}
	next, err := a.checkSpec(ctx, source, text)
	if err != nil {
		return p, err
	}
	if !a.s.IsGroupScoped() { // a group's records may omit the agents' versions
		if err := admin.RequireSupportedDaemons(a.Records); err != nil {
			return p, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	next = withKeptTLS(next, a.Records, a.omitsTLS)
	if a.adjust != nil {
		next = a.adjust(next)
	}
	resolved, err := a.place(ctx, source, text, next)
	if err != nil {
		return p, err
	}
	next = resolved.spec
	for _, note := range resolved.notes {
		a.s.Progressf("note: %s", note)
	}
	now, unlisted, err := a.withoutUnlisted(ctx, next)
	if err != nil {
		return p, err
	}
	if err := a.checkNames(next, now); err != nil {
		return p, err
	}
	if halt := fleetstatus.WhyHalted(now); now.Control == nil && halt != "" {
		return p, fmt.Errorf("nothing was changed: %s", halt)
	}
	if a.s.IsGroupScoped() {
		if err := checkGroupAdminChange(specdiff.InUse(next, now, specfile.NamingSentinels(text)).Groups[0], now); err != nil {
			return p, err
		}
	} else if err := a.passwordsInUse(ctx, next, now); err != nil {
		return p, err
	}
	next = specdiff.InUse(next, now, specfile.NamingSentinels(text))
	if p.initial, err = specdiff.InitialMasters(a.asked.InitialMaster, next, now); err != nil {
		return p, admin.WithCode(admin.ExitUsage, err)
	}
	for _, g := range next.Groups {
		for _, text := range append(now.EngineWarnings(g), now.PreferenceWarnings(g)...) {
			a.s.Progressf("warning: group %s: %s", g.Name, text)
		}
	}
	for _, text := range append(now.ProxyWarnings(next), inheritedAddressWarnings(now, next)...) {
		a.s.Progressf("warning: %s", text)
	}
	if err := ctx.Err(); err != nil {
		return p, err
	}
	engines := a.where.Engines()
	key := func() (secret.Key, error) { return a.s.SealingKey(ctx, now) }
	planner := Planner{Validator: engines.Validate, Usual: engines.Defaults, Key: key, Files: a.where.Files,
		InUse: a.modulesInUse(ctx, engines), Restored: a.restored}
	if p.Plan, err = planner.Plan(ctx, next, now, a.asked); err != nil {
		return p, err
	}
	if err := checkAgentVersions(p.Plan, now); err != nil {
		return p, err
	}
	p.RefuseSynchronous(now, next, a.lacksProxy)
	for _, text := range p.MemoryWarnings(now, next) {
		a.s.Progressf("warning: %s", text)
	}
	for _, scale := range p.Scale {
		if scale.Does.Slots > 0 {
			for _, text := range IndexWarnings(ctx, a.s, now, scale.Group) {
				a.s.Progressf("warning: %s", text)
			}
		}
	}
	for _, r := range p.Reshape {
		if replace.ClosesSentinels(r.Was, r.Group) {
			a.s.Progressf("warning: %s", closingWarning(ctx, a.s, now, r.Was))
		}
	}
	for _, l := range p.UserLines("") {
		if l.Destructive && l.Key == specdiff.OpenDefaultKey {
			a.s.Progressf("warning: %s", defaultUserWarning(ctx, a.s, now, l.Group))
		}
	}
	changes := false
	if len(p.Refused) == 0 {
		if p.record, changes, err = specdiff.Record(now.Spec, next, p.Plan, p.initial, key); err != nil {
			return p, err
		}
		if err := a.sealUsers(ctx, &p, key); err != nil {
			return p, err
		}
		keepGroups(&p.record, a.Records.Spec, unlisted)
	}
	text, err = specfile.SpecText(next)
	a.asked.Spec = string(text)
	p.saved = specdiff.Save(a.s.Fleet, p.Plan, now, p.initial, a.asked, changes)
	p.saved.Placement, p.saved.Levels, p.saved.Risks = resolved.choices, a.chosen, describeRisks(p.Plan)
	if len(p.saved.Lines) > 0 && !a.unseen {
		p.saved.Undoes = a.warnOfOutdatedFile(ctx, next)
	}
	return p, err
}

// history returns the revisions of the spec, or none if the token cannot read them, as with an older policy.
func (a *applier) history(ctx context.Context) []revisions.Revision {
	if a.revisions == nil && !a.s.IsGroupScoped() && a.Records.Spec != nil {
		a.revisions, _ = loadRevisions(ctx, a.Editor)
	}
	return a.revisions
}

// warnOfOutdatedFile prints and returns the earlier changes that a spec would undo.
func (a *applier) warnOfOutdatedFile(ctx context.Context, next fleet.Spec) []string {
	undone := revisions.Undone(a.history(ctx), a.Records, next)
	for _, text := range undone {
		a.s.Progressf("warning: %s", text)
	}
	if len(undone) > 0 {
		a.s.UI.Progress("If that is not intended, the file is out of date. " +
			"redfleet spec history lists the revisions, and redfleet spec show REVISION prints one.")
	}
	return undone
}

// sealUsers encrypts the users' passwords. It is skipped for a group admin, who has no key and
// cannot change users.
func (a *applier) sealUsers(ctx context.Context, p *specPlan, key specdiff.Key) error {
	if a.s.IsGroupScoped() {
		p.Users = nil
		return nil
	}
	return p.EncryptUserPasswords(&p.record, a.Records, key, func(group string) (fleet.Secret, error) {
		return a.ServingSecret(ctx, group)
	})
}

// placeGroups resolves automatic placement, so that every group lists its nodes.
func placeGroups(s fleet.Spec, now fleet.State) (fleet.Spec, []fleet.Choice, error) {
	s, choices, err := placement.Spec(s, now, func(group string) string {
		if master := assess.Group(now, group).Master; master != nil {
			return master.Node
		}
		return ""
	})
	if err != nil {
		return s, nil, fmt.Errorf("nothing was changed: %w", err)
	}
	return s, choices, nil
}
