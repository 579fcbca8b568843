package operator

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestGracePeriodFollowsTheLargestDataset(t *testing.T) {
	for spec, want := range map[string]int64{
		"resources: {limits: {memory: 8Gi}}":                       600,
		"storage: {size: 4Gi}":                                     360,
		"storage: {size: 1Ti}":                                     3960,
		"storage: {size: 1Ti}, config: {maxmemory: 100gb}":         6120,
		"podTemplate: {spec: {terminationGracePeriodSeconds: 30}}": 30,
	} {
		set, err := parse(t, spec).statefulSet("shop-0", "", 0)
		errtest.Must(t, err)
		if got := *set.Spec.Template.Spec.TerminationGracePeriodSeconds; got != want {
			t.Errorf("%s: %d s, want %d", spec, got, want)
		}
	}
}

func TestStoppingMasterLeavesTimeToSave(t *testing.T) {
	for spec, want := range map[string]string{
		"storage: {size: 1Gi}": binary + " run --wait=45s",
		"podTemplate: {spec: {terminationGracePeriodSeconds: 30}}":           binary + " run --wait=15s",
		"podTemplate: {spec: {containers: [{name: redis, command: [own]}]}}": "own",
	} {
		set, err := parse(t, spec).statefulSet("shop-0", "", 0)
		errtest.Must(t, err)
		if got := strings.Join(set.Spec.Template.Spec.Containers[0].Command, " "); got != want {
			t.Errorf("%s: the command is %q, want %q", spec, got, want)
		}
	}
}
