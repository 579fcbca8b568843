package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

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
		w, err := s.Load(ctx)
		if err != nil {
			return nil, err
		}
		return specOf(w.Name, w.World)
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
	text, err := specfile.SpecText(found.Spec)
	if err != nil {
		return nil, err
	}
	a.action += " " + strconv.Itoa(found.Number)
	return a.applySpec(ctx, fmt.Sprintf("revision %d", found.Number), text)
}

func specOf(name string, w fleet.State) (*fleet.Spec, error) {
	if w.Spec != nil {
		return &w.Spec.Spec, nil
	}
	if halt := fleetstatus.WhyHalted(w); halt != "" {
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
