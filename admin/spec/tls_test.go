package spec

import (
	"encoding/json"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestAFileWithoutTLSKeepsIt(t *testing.T) {
	s := admintest.NewSite(t)
	_, err := applyText(s, unnamedLevel+"tls = \"on\"\n", true)
	errtest.Must(t, err)
	request := param.Defaults[PlanRequest]()
	request.File = "fleet.toml"
	plan, err := Plan(t.Context(), clientWithFile(s, unnamedLevel, true), request, admin.Unattended{})
	errtest.Must(t, err)
	saved, err := json.Marshal(plan)
	errtest.Must(t, err)
	for source, text := range map[string]string{"the file": unnamedLevel, "its saved plan": string(saved)} {
		if result, err := applyText(s, text, true); err != nil || result.Changed {
			t.Errorf("%s: %+v, %v", source, result, err)
		}
	}
	if plan, _ := Plan(t.Context(), clientWithFile(s, unnamedLevel+"tls = \"off\"\n", true), request, admin.Unattended{}); len(plan.Lines) == 0 {
		t.Error(`tls = "off" changes nothing`)
	}
}
