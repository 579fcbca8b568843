package fleet

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRecoveryPolicyIsValidated(t *testing.T) {
	t.Parallel()
	const hour = Duration(time.Hour)
	for name, c := range map[string]struct {
		group          GroupSpec
		warning, fault string
	}{
		"what init writes":      {group: GroupSpec{Topology: Cluster, ReplaceAfter: hour, ReplaceOntoSurvivors: true, PromoteAfter: hour}},
		"no countdown":          {group: GroupSpec{Topology: Cluster, ReplaceOntoSurvivors: true}, warning: "without replace_after"},
		"survivors of Sentinel": {group: GroupSpec{Topology: Sentinel, ReplaceAfter: hour, ReplaceOntoSurvivors: true}, fault: "only a cluster"},
		"promotion in Sentinel": {group: GroupSpec{Topology: Sentinel, PromoteAfter: hour}, fault: "only applies to a cluster"},
		"a second":              {group: GroupSpec{Topology: Cluster, PromoteAfter: Duration(time.Second)}, fault: "too short"},
		"a minute":              {group: GroupSpec{Topology: Cluster, PromoteAfter: Duration(time.Minute)}, warning: "longer to boot"},
		"acknowledged":          {group: GroupSpec{Topology: Cluster, PromoteAfter: hour, Durability: Acknowledged}, warning: "last writes"},
	} {
		var v validator
		v.recoveryPolicy("group[0]", c.group)
		for want, got := range map[*string][]Problem{&c.warning: v.warnings, &c.fault: v.errs} {
			if (*want == "") != (len(got) == 0) || !strings.Contains(fmt.Sprint(got), *want) {
				t.Errorf("%s: got %v, want %q", name, got, *want)
			}
		}
	}
}
