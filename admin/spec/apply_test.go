package spec

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestApplyASpecInMemory uses the client as another program would: without files, flags or a terminal.
func TestApplyASpecInMemory(t *testing.T) {
	s, ui := admintest.NewSite(t), &admintest.Recorder{}
	request := param.Defaults[ApplyRequest]()
	request.Spec = new(admintest.ShopRecord().Spec)
	result, err := Apply(t.Context(), s.Client(), request, ui)
	errtest.Must(t, err)
	if preview, _ := ui.Previews[0].(ApplyPreview); !result.Changed || !preview.Changes || s.Spec().Spec.Groups[0].Name != "main" {
		t.Errorf("result %+v, previews %+v", result, ui.Previews)
	}
	if result, err = Apply(t.Context(), s.Client(), request, ui); err != nil || result.Changed {
		t.Errorf("the second apply: %+v, %v", result, err)
	}
	status, err := inspect.Status(t.Context(), s.Client(), inspect.StatusRequest{Group: "main"}, ui)
	if err != nil || len(status.Groups) != 1 {
		t.Errorf("status: %+v, %v", status, err)
	}
	log, err := inspect.Audit(t.Context(), s.Client(), inspect.AuditRequest{Group: "main"}, ui)
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Name != "apply" || log.Entries[0].Who != "ann" {
		t.Errorf("audit log: %+v, %v", log, err)
	}

	request.Spec.Fleet.Name = "other"
	var failure *admin.Error
	if _, err = Apply(t.Context(), s.Client(), request, ui); !errors.As(err, &failure) || failure.Code != admin.ExitUsage {
		t.Errorf("the spec of another fleet: %v", err)
	}
}

func TestADeclinedQuestionChangesNothing(t *testing.T) {
	s, ui := admintest.NewSite(t), &admintest.Recorder{}
	admintest.StoreSpec(s)
	request := param.Defaults[GroupRemoveRequest]()
	request.Group = "main"
	_, err := GroupRemove(t.Context(), s.Client(), request, ui)
	if admin.ExitCode(err) != admin.ExitPending || len(ui.Questions) != 1 || len(s.Spec().Spec.Groups) != 1 {
		t.Errorf("error %v after the questions %+v", err, ui.Questions)
	}
	ui.Answer = true
	if removal, err := GroupRemove(t.Context(), s.Client(), request, ui); err != nil || removal.ID == "" || len(s.Spec().Spec.Groups) != 0 {
		t.Errorf("%+v, %v", removal, err)
	}
}

func TestInheritedAddressWarnings(t *testing.T) {
	heir := fleet.Group{ID: "2", Inherited: []fleet.InheritedAddress{{Group: "old", GroupID: "1", Port: 6379}}}
	for name, c := range map[string]struct {
		group    fleet.GroupSpec
		id, want string
	}{
		"the old group":       {fleet.GroupSpec{Name: "old"}, "1", ""},
		"its name":            {fleet.GroupSpec{Name: "old", Port: 6500}, "", "choose another name"},
		"its port":            {fleet.GroupSpec{Name: "other"}, "", "choose another port"},
		"its proxy read port": {fleet.GroupSpec{Name: "other", Port: 7379}, "", "choose another port"},
		"neither":             {fleet.GroupSpec{Name: "other", Port: 6500}, "", ""},
	} {
		st := fleet.State{Groups: map[string]fleet.Group{"new": heir, c.group.Name: {ID: c.id}}}
		spec := fleet.Spec{Groups: []fleet.GroupSpec{{Name: "new", Port: 6400}, c.group}}
		got := strings.Join(inheritedAddressWarnings(st, spec), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestApplyWaitsForItsRequests checks that one --timeout covers operations and verification, and
// that the error states that the spec was applied.
func TestApplyWaitsForItsRequests(t *testing.T) {
	for name, tc := range map[string]struct {
		after time.Duration
		want  string
	}{
		"a request that is done late": {3 * time.Minute, "checks still fail after 5m0s"},
		"a request that is not done":  {time.Hour, "has not completed after 5m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stand := devconsultest.New(devconsul.Options{})
				defer stand.Close()
				client, err := consul.New(consul.Options{Address: "consul", Transport: devconsultest.Direct{Handler: stand.Handler()}})
				errtest.Must(t, err)
				s := &admintest.Site{T: t, Consul: client, Keys: fleet.KeysOf("shop")}
				op := fleet.Operation{Format: fleet.Format, ID: "01", Kind: fleet.OperationSettings, Phase: fleet.OperationPending}
				s.Put(s.Keys.Spec(), admintest.ShopRecord())
				s.Put(s.Keys.Operation(op.ID), op)
				done := op
				done.Phase = fleet.OperationDone
				late := time.AfterFunc(tc.after, func() { s.Put(s.Keys.Operation(op.ID), done) })
				defer late.Stop()
				began := time.Now()
				err = awaitApplied(t.Context(), s.Session(), 5*time.Minute, []string{"main"}, op)
				if admin.ExitCode(err) != admin.ExitCheckFailed ||
					!strings.HasPrefix(err.Error(), "the spec was applied but not verified: ") ||
					!strings.Contains(err.Error(), tc.want) {
					t.Errorf("exit code %d, error %v; want %q", admin.ExitCode(err), err, tc.want)
				}
				if took := time.Since(began); took != 5*time.Minute {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}
