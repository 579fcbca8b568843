package admin

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// recorder is a UI that keeps what it is shown, and gives the same answer to all questions.
type recorder struct {
	answer    bool
	progress  []string
	previews  []Preview
	questions []Question
}

func (r *recorder) Progress(text string) { r.progress = append(r.progress, text) }

func (r *recorder) Show(p Preview) error {
	r.previews = append(r.previews, p)
	return nil
}

func (r *recorder) Confirm(_ context.Context, q Question) bool {
	r.questions = append(r.questions, q)
	return r.answer
}

// TestApplyASpecInMemory uses the client as another program would: without files, flags or a terminal.
func TestApplyASpecInMemory(t *testing.T) {
	s, ui := newSite(t), &recorder{}
	request := param.Defaults[ApplyRequest]()
	request.Spec = new(shopRecord().Spec)
	result, err := s.admin().Apply(t.Context(), request, ui)
	errtest.Must(t, err)
	if preview, _ := ui.previews[0].(ApplyPreview); !result.Changed || !preview.Changes || s.spec().Spec.Groups[0].Name != "main" {
		t.Errorf("result %+v, previews %+v", result, ui.previews)
	}
	if result, err = s.admin().Apply(t.Context(), request, ui); err != nil || result.Changed {
		t.Errorf("the second apply: %+v, %v", result, err)
	}
	status, err := s.admin().Status(t.Context(), StatusRequest{Group: "main"}, ui)
	if err != nil || len(status.Groups) != 1 {
		t.Errorf("status: %+v, %v", status, err)
	}
	log, err := s.admin().Audit(t.Context(), AuditRequest{Group: "main"}, ui)
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Name != "apply" || log.Entries[0].Who != "ann" {
		t.Errorf("audit log: %+v, %v", log, err)
	}

	request.Spec.Fleet.Name = "other"
	var failure *Error
	if _, err = s.admin().Apply(t.Context(), request, ui); !errors.As(err, &failure) || failure.Code != ExitUsage {
		t.Errorf("the spec of another fleet: %v", err)
	}
}

func TestADeclinedQuestionChangesNothing(t *testing.T) {
	s, ui := newSite(t), &recorder{}
	applied(s)
	request := param.Defaults[GroupRemoveRequest]()
	request.Group = "main"
	_, err := s.admin().GroupRemove(t.Context(), request, ui)
	if ExitCode(err) != ExitPending || len(ui.questions) != 1 || len(s.spec().Spec.Groups) != 1 {
		t.Errorf("error %v after the questions %+v", err, ui.questions)
	}
	ui.answer = true
	if removal, err := s.admin().GroupRemove(t.Context(), request, ui); err != nil || removal.ID == "" || len(s.spec().Spec.Groups) != 0 {
		t.Errorf("%+v, %v", removal, err)
	}
}

func TestStartupProgressIsBrief(t *testing.T) {
	failed := []fleet.Check{{Name: "roles"}}
	groups := []fleet.Assessment{
		{Name: "a", State: fleet.GroupStarting, Reason: "connection refused", Checks: failed},
		{Name: "b", State: fleet.GroupVerifying, Reason: "no quorum", Checks: failed},
		{Name: "c", State: fleet.GroupForming, Reason: "n3 has not reported", Checks: failed},
	}
	for brief, want := range map[bool][]string{
		true:  {"a: starting its instances", "b: verifying its health", "c: forming: n3 has not reported"},
		false: {"a: starting: connection refused", "b: verifying: no quorum", "c: forming: n3 has not reported"},
	} {
		if got := describeFailures(fleetstatus.Verdict{}, groups, nil, brief); !slices.Equal(got, want) {
			t.Errorf("brief %t: got %q, want %q", brief, got, want)
		}
	}
}
