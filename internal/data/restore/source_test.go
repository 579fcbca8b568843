package restore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestGroupSuppliesOmittedModuleArguments(t *testing.T) {
	got := Source{modules: []string{"a", "b", "c 1"}}.withModules([]string{"a 5 PASSWORD x", "b 2", "c 2", "d"})
	if want := []string{"a 5 PASSWORD x", "b", "c 1", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGroupSuppliesDirectivesOnlyWithMoreModules(t *testing.T) {
	s := Source{modules: []string{"a"}, config: fleet.Directives{"x": {"then"}}}
	for want, modules := range map[string][]string{"map[x:[then]]": {"a"}, "map[x:[then] y:[now]]": {"a", "b"}} {
		got := s.directives(Options{Modules: modules, Config: fleet.Directives{"x": {"now"}, "y": {"now"}}})
		if fmt.Sprint(got) != want {
			t.Errorf("with %q: got %v, want %s", modules, got, want)
		}
	}
}
