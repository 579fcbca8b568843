package specfile

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSpecTextOmitsAnUnsetPreference(t *testing.T) {
	text, err := SpecText(fleet.Spec{Groups: []fleet.GroupSpec{
		{Name: "a"}, {Name: "b", PreferredMaster: fleet.PreferredMasterSpec{Zone: "x"}}, {Name: "c"}}})
	if s := string(text); err != nil || strings.Count(s, "preferred_master") != 1 || !strings.Contains(s, "master]\nzone = \"x\"\n") {
		t.Errorf("got %v:\n%s", err, text)
	}
}
