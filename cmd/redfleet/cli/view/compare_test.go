package view

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestComparisonClaimsOnlyWhatWasCompared(t *testing.T) {
	t.Parallel()
	const all = "Compared 10 keys in 0.0 s: 0 differences"
	for name, c := range map[string]struct {
		replica         inspect.ReplicaComparison
		result, summary string
	}{
		"all keys are equal": {inspect.ReplicaComparison{}, "no differences", all},
		"a hot key": {inspect.ReplicaComparison{ReplicaDiff: keycopy.ReplicaDiff{Diff: keycopy.Diff{Uncompared: 1}}},
			"partly compared", "Compared 9 of 10 keys in 0.0 s: 0 differences; 1 key not compared"},
		"hot libraries": {inspect.ReplicaComparison{ReplicaDiff: keycopy.ReplicaDiff{LibrariesHot: true}},
			"partly compared", all},
		"a failure": {inspect.ReplicaComparison{Problem: "it restarted"},
			"incomplete", all + "; 2 replicas not compared completely"},
	} {
		var out strings.Builder
		replicas := []inspect.ReplicaComparison{c.replica, c.replica}
		errtest.Must(t, Comparison(&out, inspect.Comparison{Keys: 10, Replicas: replicas}, Style{}))
		if got := out.String(); strings.Count(got, c.result) != 2 || !strings.HasSuffix(got, c.summary+"\n") {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}
