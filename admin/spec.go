package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/textfile"
	"github.com/redfleet/redfleet/internal/text"
)

// Engines selects the local binaries that validate directives or load data.
type Engines struct {
	RedisServer  string `flag:"redis-server,local" help:"<PATH> of redis-server (default: agent.toml, then PATH)"`
	ValkeyServer string `flag:"valkey-server,local" help:"<PATH> of valkey-server (default: agent.toml, then PATH)"`
}

// PlanOptions are the parameters that determine a plan. A saved plan stores all but Engines.
type PlanOptions struct {
	Engines
	RolloutOptions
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
}

func (s *Session) readSource(source Source) (name string, text []byte, err error) {
	switch {
	case source.Spec != nil:
		text, err = specfile.SpecText(*source.Spec)
		return cmp.Or(source.File, "the spec"), text, err
	case s.files != nil:
		text, err = s.files(source.File)
	default:
		text, err = textfile.Read(source.File)
	}
	if err != nil {
		return "", nil, fmt.Errorf("cannot read the file: %w", err)
	}
	return source.File, text, nil
}

// PlanRequest is the request of [Client.Plan].
type PlanRequest struct {
	Source
	PlanOptions
	Out              string `flag:"out,local" help:"save the plan to <FILE>, for redfleet apply"`
	DetailedExitCode bool   `flag:"detailed-exitcode" help:"exit with code 2 if the plan contains changes"`
}

// Plan returns what applying a spec would change. If the spec is refused, it returns the plan and an error.
func (c *Client) Plan(ctx context.Context, r PlanRequest, ui UI) (_ *specdiff.Saved, err error) {
	s := c.Begin("plan", ui)
	defer s.end(&err)
	if err := checkPlanFile(r.Out, r.File); err != nil {
		return nil, err
	}
	source, content, err := s.readSource(r.Source)
	if err != nil {
		return nil, err
	}
	if specdiff.IsSaved(content) {
		return nil, fmt.Errorf("%s is JSON and looks like a saved plan; pass a TOML spec, or run the plan with redfleet apply", source)
	}
	a := s.newApplier(ApplyOptions{PlanOptions: r.PlanOptions})
	p, err := a.plan(ctx, source, content)
	if err != nil {
		return nil, err
	}
	for _, note := range p.MemoryNotes(a.now, p.record.Spec) {
		s.progressf("note: %s", note)
	}
	switch {
	case len(p.Refused) > 0:
		err = fmt.Errorf("the spec cannot be applied: %s", text.Count(len(p.Refused), "refusal"))
	case r.Out != "":
		err = s.savePlan(p.saved, r.Out)
	}
	if err == nil && r.DetailedExitCode && p.saved.Changes {
		err = WithCode(ExitPending, nil)
	}
	return &p.saved, err
}

// checkPlanFile prevents --out from overwriting the spec file.
func checkPlanFile(out, spec string) error {
	a, errOut := os.Stat(textfile.Path(out))
	b, errSpec := os.Stat(textfile.Path(spec))
	if out != "" && errors.Join(errOut, errSpec) == nil && os.SameFile(a, b) {
		return Usagef("--out %s is the spec itself; choose another file", out)
	}
	return nil
}

func (s *Session) savePlan(plan specdiff.Saved, file string) error {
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
	s.progressf("plan saved; apply it with: redfleet apply %s", escape.Shell(file))
	return nil
}

// SpecCheckRequest is the request of [Client.SpecCheck].
type SpecCheckRequest struct {
	File string `arg:"file"`
	Engines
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

// SpecCheck validates a spec file on this host, without Consul.
func (c *Client) SpecCheck(ctx context.Context, r SpecCheckRequest, ui UI) (_ *SpecCheck, err error) {
	s := c.Begin("spec check", ui)
	defer s.end(&err)
	where := speccheck.Options{RedisServer: r.RedisServer, ValkeyServer: r.ValkeyServer, Host: c.EnginePaths,
		Find: c.FindEngine}
	found, err := speccheck.File(ctx, r.File, where)
	if err != nil {
		return nil, err
	}
	if s.reportProblems(r.File, found); !found.OK() {
		err = fmt.Errorf("%s cannot be used: %s", r.File, text.Count(len(found.Errors), "error"))
	}
	list := func(items []string) []string { return append([]string{}, items...) }
	return &SpecCheck{File: r.File, Valid: found.OK(), Fleet: found.Spec.Fleet.Name, Groups: len(found.Spec.Groups),
		Engines: list(found.Asked), Errors: list(specfile.FormatAll(r.File, found.Errors)),
		Warnings: list(specfile.FormatAll(r.File, found.Warnings)), Unchecked: list(found.Unchecked)}, err
}

// reportProblems reports problems with file:line: positions that editors recognize.
func (s *Session) reportProblems(file string, r speccheck.Result) {
	for _, line := range specfile.FormatAll(file, r.Errors) {
		s.progressf("error: %s", line)
	}
	for _, line := range specfile.FormatAll(file, r.Warnings) {
		s.progressf("warning: %s", line)
	}
	for _, text := range r.Unchecked {
		s.progressf("not checked: %s", text)
	}
}

// SpecShowRequest is the request of [Client.SpecShow].
type SpecShowRequest struct {
	Revision string `arg:"revision,optional"`
	Given    param.Given
}

// SpecShow returns the current spec or a revision.
func (c *Client) SpecShow(ctx context.Context, r SpecShowRequest, ui UI) (_ *fleet.Spec, err error) {
	s := c.Begin("spec show", ui)
	defer s.end(&err)
	if r.Revision == "" && !r.Given.Has("revision") {
		s.anyGroup = true
		state, err := s.Load(ctx)
		if err != nil {
			return nil, err
		}
		return specOf(state.Name, state.Records)
	}
	list, err := s.readRevisions(ctx)
	if err != nil {
		return nil, err
	}
	found, err := revision(list, r.Revision)
	if err != nil {
		return nil, err
	}
	return &found.Spec, nil
}

// SpecHistoryRequest is the request of [Client.SpecHistory].
type SpecHistoryRequest struct{}

// SpecHistory is what `redfleet spec history -o json` writes.
type SpecHistory struct {
	Fleet     string               `json:"fleet"`
	Revisions []revisions.Revision `json:"revisions"`
}

// SpecHistory lists the retained revisions.
func (c *Client) SpecHistory(ctx context.Context, _ SpecHistoryRequest, ui UI) (_ *SpecHistory, err error) {
	s := c.Begin("spec history", ui)
	defer s.end(&err)
	list, err := s.readRevisions(ctx)
	if err != nil {
		return nil, err
	}
	return &SpecHistory{Fleet: list[len(list)-1].Spec.Fleet.Name, Revisions: list}, nil
}

// SpecDiffRequest is the request of [Client.SpecDiff]. It defaults to the last change.
type SpecDiffRequest struct {
	From string `arg:"from,optional"`
	To   string `arg:"to,optional"`
}

// SpecDiff is what `redfleet spec diff -o json` writes.
type SpecDiff struct {
	From  int             `json:"from"`
	To    int             `json:"to"`
	Lines []specdiff.Line `json:"lines"`
}

// SpecDiff compares two revisions.
func (c *Client) SpecDiff(ctx context.Context, r SpecDiffRequest, ui UI) (_ *SpecDiff, err error) {
	s := c.Begin("spec diff", ui)
	defer s.end(&err)
	list, err := s.readRevisions(ctx)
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

// SpecRevertRequest is the request of [Client.SpecRevert].
type SpecRevertRequest struct {
	Revision string `arg:"revision,optional"`
	ApplyOptions
}

// SpecRevert applies an earlier revision, by default the previous one.
func (c *Client) SpecRevert(ctx context.Context, r SpecRevertRequest, ui UI) (_ *ApplyResult, err error) {
	s := c.Begin("spec revert", ui)
	defer s.end(&err)
	a := s.newApplier(r.ApplyOptions)
	a.unseen = true
	a.creation.AllowOpenConsul = true // a fleet with revisions is not new
	if err := cmp.Or(r.Waiting.validate(), a.open(ctx, "")); err != nil {
		return nil, err
	}
	list, err := a.revisions(ctx)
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
	a.action += " " + strconv.Itoa(found.Number)
	return a.applySpec(ctx, fmt.Sprintf("revision %d", found.Number), text)
}

func specOf(name string, state fleet.State) (*fleet.Spec, error) {
	if state.Spec != nil {
		return &state.Spec.Spec, nil
	}
	if halt := fleetstatus.WhyHalted(state); halt != "" {
		return nil, errors.New(halt)
	}
	return nil, fmt.Errorf("fleet %q has no spec in Consul; create one with: redfleet apply FILE", name)
}

func (s *Session) readRevisions(ctx context.Context) ([]revisions.Revision, error) {
	e, err := s.edit(ctx)
	if err != nil {
		return nil, err
	}
	return e.revisions(ctx)
}

func (e *editor) revisions(ctx context.Context) ([]revisions.Revision, error) {
	spec, err := specOf(e.s.name, e.now)
	if err != nil {
		return nil, err
	}
	list, err := revisions.List(ctx, e.s.client, *spec)
	if err == nil && len(list) == 0 {
		err = fmt.Errorf("fleet %q has no groups and no earlier spec revisions", e.s.name)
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
		return revisions.Revision{}, Usagef("there is no revision %q; %d to %d are available, see: redfleet spec history", number, list[0].Number, list[len(list)-1].Number)
	case !list[i].Readable():
		return list[i], fmt.Errorf("revision %d %s", list[i].Number, list[i].Summary)
	}
	return list[i], nil
}
