// Package spec implements the commands that check, plan, apply and revert the spec, and those that remove a group or
// a proxy.
package spec

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/textfile"
	"github.com/redfleet/redfleet/internal/text"
)

// PlanOptions are the parameters that determine a plan. A saved plan stores all but Engines.
type PlanOptions struct {
	admin.Engines
	admin.RolloutOptions
	InitialMaster   []string `flag:"initial-master" help:"<[GROUP=]NODE> to use as the first master of a new group, unless existing data determines it"`
	EndClearClients bool     `flag:"end-clear-clients" help:"switch to tls = \"on\" even if plaintext clients are connected, which locks them out"`
	Settings        []string `flag:"settings" help:"reapply the settings of <GROUP> to its servers, reverting manual changes"`
	Without         []string `flag:"without,csv" help:"offline <NODE> to skip when changing users; it is updated when it reconnects to Consul"`
}

// Source is the spec of a request.
type Source struct {
	File string `arg:"file,file"`
	// Spec, if set, is used instead of the content of File, which then only names it in messages.
	Spec *fleet.Spec
	// Adjust, if set, changes the validated spec before it is compared with the fleet.
	Adjust func(fleet.Spec) fleet.Spec
}

func readSource(s *admin.Session, source Source) (name string, text []byte, err error) {
	switch {
	case source.Spec != nil:
		text, err = specfile.SpecText(*source.Spec)
		return cmp.Or(source.File, "the spec"), text, err
	case s.Files != nil:
		text, err = s.Files(source.File)
	default:
		text, err = textfile.Read(source.File)
	}
	if err != nil {
		return "", nil, fmt.Errorf("cannot read the file: %w", err)
	}
	return source.File, text, nil
}

// omittingTLS returns the groups for which the source's text names no TLS mode. In Source.Spec, that means "off".
func (s Source) omittingTLS(text []byte) []string {
	if s.Spec != nil {
		return nil
	}
	return specfile.OmittingTLS(text)
}

// withKeptTLS gives the named groups the TLS mode that they have, so that a missing line never exposes a group.
func withKeptTLS(next fleet.Spec, state fleet.State, groups []string) fleet.Spec {
	if state.Spec == nil {
		return next
	}
	next.Groups = slices.Clone(next.Groups)
	for i, g := range next.Groups {
		if old, exists := state.Spec.Spec.Group(g.Name); exists && slices.Contains(groups, g.Name) {
			next.Groups[i].TLS = old.TLS
		}
	}
	return next
}

// PlanRequest is the request of [Plan].
type PlanRequest struct {
	Source
	PlanOptions
	Out              string `flag:"out,local" help:"save the plan to <FILE>, for redfleet apply"`
	DetailedExitCode bool   `flag:"detailed-exitcode" help:"exit with code 2 if the plan contains changes"`
}

// Plan returns what applying a spec would change. If the spec is refused, it returns the plan and an error.
func Plan(ctx context.Context, c *admin.Client, r PlanRequest, ui admin.UI) (_ *specdiff.Saved, err error) {
	s := c.Begin("plan", ui)
	defer s.End(&err)
	if err := checkPlanFile(r.Out, r.File); err != nil {
		return nil, err
	}
	source, content, err := readSource(s, r.Source)
	if err != nil {
		return nil, err
	}
	if specdiff.IsSaved(content) {
		return nil, fmt.Errorf("%s is JSON and looks like a saved plan; pass a TOML spec, or run the plan with redfleet apply", source)
	}
	a := newApplier(s, ApplyOptions{PlanOptions: r.PlanOptions})
	a.adjust, a.omitsTLS = r.Adjust, r.omittingTLS(content)
	p, err := a.plan(ctx, source, content)
	if err != nil {
		return nil, err
	}
	for _, note := range p.MemoryNotes(a.Records, p.record.Spec) {
		s.Progressf("note: %s", note)
	}
	switch {
	case len(p.Refused) > 0:
		err = fmt.Errorf("the spec cannot be applied: %s", text.Count(len(p.Refused), "refusal"))
	case r.Out != "":
		err = savePlan(s, p.saved, r.Out)
	}
	if err == nil && r.DetailedExitCode && p.saved.Changes {
		err = admin.WithCode(admin.ExitPending, nil)
	}
	return &p.saved, err
}

// checkPlanFile prevents --out from overwriting the spec file.
func checkPlanFile(out, spec string) error {
	a, errOut := os.Stat(textfile.Path(out))
	b, errSpec := os.Stat(textfile.Path(spec))
	if out != "" && errors.Join(errOut, errSpec) == nil && os.SameFile(a, b) {
		return admin.Usagef("--out %s is the spec itself; choose another file", out)
	}
	return nil
}

func savePlan(s *admin.Session, plan specdiff.Saved, file string) error {
	text, err := json.MarshalIndent(plan, "", "  ")
	if err != nil {
		return err
	}
	if text = append(text, '\n'); len(text) > textfile.MaxSize {
		return fmt.Errorf("the plan was not saved: it has %d bytes, and redfleet apply reads at most %d; apply the spec itself",
			len(text), textfile.MaxSize)
	}
	if err := os.WriteFile(textfile.Path(file), text, 0o600); err != nil {
		return fmt.Errorf("saving the plan: %w", err)
	}
	s.Progressf("plan saved; apply it with: redfleet apply %s", escape.Shell(file))
	return nil
}

// CheckRequest is the request of [Check].
type CheckRequest struct {
	File string `arg:"file"`
	admin.Engines
}

// SpecCheck is the JSON of `spec check`.
type SpecCheck struct {
	File string `json:"file"`
	// Valid is true if there are no errors.
	Valid bool   `json:"valid"`
	Fleet string `json:"fleet"`
	// Groups is the number of groups. Engines lists the engines that validated the directives.
	Groups  int      `json:"groups"`
	Engines []string `json:"engines"`
	// Errors and Warnings start with the position in the file.
	Errors   []string `json:"errors"`
	Warnings []string `json:"warnings"`
	// Unchecked lists what could not be checked on this host.
	Unchecked []string `json:"unchecked"`
}

// Check validates a spec file on this host, without Consul.
func Check(ctx context.Context, c *admin.Client, r CheckRequest, ui admin.UI) (_ *SpecCheck, err error) {
	s := c.Begin("spec check", ui)
	defer s.End(&err)
	where := speccheck.Options{RedisServer: r.RedisServer, ValkeyServer: r.ValkeyServer, Host: c.EnginePaths,
		Find: c.FindEngine}
	found, err := speccheck.File(ctx, r.File, where)
	if err != nil {
		return nil, err
	}
	if reportProblems(s, r.File, found); !found.OK() {
		err = fmt.Errorf("%s cannot be used: %s", r.File, text.Count(len(found.Errors), "error"))
	}
	list := func(items []string) []string { return append([]string{}, items...) }
	return &SpecCheck{File: r.File, Valid: found.OK(), Fleet: found.Spec.Fleet.Name, Groups: len(found.Spec.Groups),
		Engines: list(found.Asked), Errors: list(specfile.FormatAll(r.File, found.Errors)),
		Warnings: list(specfile.FormatAll(r.File, found.Warnings)), Unchecked: list(found.Unchecked)}, err
}

// reportProblems reports problems with file:line: positions that editors recognize.
func reportProblems(s *admin.Session, file string, r speccheck.Result) {
	for _, line := range specfile.FormatAll(file, r.Errors) {
		s.Progressf("error: %s", line)
	}
	for _, line := range specfile.FormatAll(file, r.Warnings) {
		s.Progressf("warning: %s", line)
	}
	for _, text := range r.Unchecked {
		s.Progressf("not checked: %s", text)
	}
}

// ShowRequest is the request of [Show].
type ShowRequest struct {
	Revision string `arg:"revision,optional"`
	Given    param.Given
}

// Show returns the current spec or a revision.
func Show(ctx context.Context, c *admin.Client, r ShowRequest, ui admin.UI) (_ *fleet.Spec, err error) {
	s := c.Begin("spec show", ui)
	defer s.End(&err)
	if r.Revision == "" && !r.Given.Has("revision") {
		s.AnyGroup = true
		state, err := s.Load(ctx)
		if err != nil {
			return nil, err
		}
		return admin.SpecOf(state.Name, state.Records)
	}
	list, err := readRevisions(ctx, s)
	if err != nil {
		return nil, err
	}
	found, err := revision(list, r.Revision)
	if err != nil {
		return nil, err
	}
	return &found.Spec, nil
}

// HistoryRequest is the request of [History].
type HistoryRequest struct{}

// SpecHistory is what `redfleet spec history -o json` writes.
type SpecHistory struct {
	Fleet     string               `json:"fleet"`
	Revisions []revisions.Revision `json:"revisions"`
}

// History lists the retained revisions.
func History(ctx context.Context, c *admin.Client, _ HistoryRequest, ui admin.UI) (_ *SpecHistory, err error) {
	s := c.Begin("spec history", ui)
	defer s.End(&err)
	list, err := readRevisions(ctx, s)
	if err != nil {
		return nil, err
	}
	revisions.AddChanges(list)
	return &SpecHistory{Fleet: list[len(list)-1].Spec.Fleet.Name, Revisions: list}, nil
}

// DiffRequest is the request of [Diff]. It defaults to the last change.
type DiffRequest struct {
	From string `arg:"from,optional"`
	To   string `arg:"to,optional"`
}

// SpecDiff is what `redfleet spec diff -o json` writes.
type SpecDiff struct {
	From  int             `json:"from"`
	To    int             `json:"to"`
	Lines []specdiff.Line `json:"lines"`
}

// Diff compares two revisions.
func Diff(ctx context.Context, c *admin.Client, r DiffRequest, ui admin.UI) (_ *SpecDiff, err error) {
	s := c.Begin("spec diff", ui)
	defer s.End(&err)
	list, err := readRevisions(ctx, s)
	if err != nil {
		return nil, err
	}
	from, errFrom := revision(list, r.From)
	to, errTo := revision(list, cmp.Or(r.To, strconv.Itoa(list[len(list)-1].Number)))
	if err := cmp.Or(errFrom, errTo); err != nil {
		return nil, err
	}
	return &SpecDiff{From: from.Number, To: to.Number, Lines: specdiff.DiffSpecs(from.Spec, to.Spec)}, nil
}

// RevertRequest is the request of [Revert].
type RevertRequest struct {
	Revision string `arg:"revision,optional"`
	ApplyOptions
}

// Revert applies an earlier revision, by default the previous one.
func Revert(ctx context.Context, c *admin.Client, r RevertRequest, ui admin.UI) (_ *ApplyResult, err error) {
	s := c.Begin("spec revert", ui)
	defer s.End(&err)
	a := newApplier(s, r.ApplyOptions)
	a.unseen = true
	a.creation.AllowOpenConsul = true // a fleet with revisions is not new
	if err := cmp.Or(r.Waiting.Validate(), a.open(ctx, "")); err != nil {
		return nil, err
	}
	list, err := loadRevisions(ctx, a.Editor)
	if err != nil {
		return nil, err
	}
	found, err := revision(list, r.Revision)
	if err != nil {
		return nil, err
	}
	text, err := specfile.SpecText(found.Spec.WithDefaults())
	if err != nil {
		return nil, err
	}
	a.Action += " " + strconv.Itoa(found.Number)
	return a.applySpec(ctx, fmt.Sprintf("revision %d", found.Number), text)
}

func readRevisions(ctx context.Context, s *admin.Session) ([]revisions.Revision, error) {
	e, err := s.Edit(ctx)
	if err != nil {
		return nil, err
	}
	return loadRevisions(ctx, e)
}

func loadRevisions(ctx context.Context, e *admin.Editor) ([]revisions.Revision, error) {
	spec, err := admin.SpecOf(e.Session.Fleet, e.Records)
	if err != nil {
		return nil, err
	}
	list, err := revisions.List(ctx, e.Session.Consul, *spec)
	if err == nil && len(list) == 0 {
		err = fmt.Errorf("fleet %q has no groups and no earlier spec revisions", e.Session.Fleet)
	}
	return list, err
}

// revision returns the numbered revision, or the previous one if number is empty.
func revision(list []revisions.Revision, number string) (revisions.Revision, error) {
	i := len(list) - 2
	if number != "" {
		n, _ := strconv.Atoi(number)
		i = slices.IndexFunc(list, func(r revisions.Revision) bool { return r.Number == n })
	}
	switch {
	case i < 0 && number == "":
		return revisions.Revision{}, errors.New("the history has no revision before the current spec")
	case i < 0:
		return revisions.Revision{}, admin.Usagef("there is no revision %q; %d to %d are available, see: "+
			"redfleet spec history", number, list[0].Number, list[len(list)-1].Number)
	case !list[i].Readable():
		return list[i], fmt.Errorf("revision %d %s", list[i].Number, list[i].Summary)
	}
	return list[i], nil
}
