package restore

import (
	"slices"
	"testing"
)

func TestGroupSuppliesOmittedModuleArguments(t *testing.T) {
	got := Source{modules: []string{"a", "b", "c 1"}}.withModules([]string{"a 5 PASSWORD x", "b 2", "c 2", "d"})
	if want := []string{"a 5 PASSWORD x", "b", "c 1", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
