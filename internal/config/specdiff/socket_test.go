package specdiff

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUnixSocketIsASwitch(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	next := state.Spec.Spec.WithDefaults()
	g := &next.Groups[0]
	g.Config = fleet.Directives{"unixsocket": {"/tmp/redis.sock"}}
	if _, errs := next.Validate(); !strings.Contains(fmt.Sprint(errs), "unixsocket = true") {
		t.Errorf("a path: %v", errs)
	}
	g.Config = fleet.Directives{"unixsocket": {"yes"}}
	_, errs := next.Validate()
	if p := Compare(next, state, nil); len(errs)+len(p.Refused) > 0 || len(p.Set) != 1 {
		t.Errorf("a switch: %v, %+v", errs, p)
	}
}
