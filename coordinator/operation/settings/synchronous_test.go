package settings_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTurningOnSynchronousWaitsForItsEffect(t *testing.T) {
	for name, tc := range map[string]struct {
		generation   int
		passive      bool
		starting     bool
		members      []string
		after        time.Duration
		waits, fails string
	}{
		"active sentinels":  {generation: 2, members: []string{"n1", "n2"}, waits: "sentinel of main on n1"},
		"not begun":         {waits: "master of main to apply"},
		"no set":            {generation: 2, passive: true, waits: "in-sync set"},
		"timeout":           {generation: 2, passive: true, after: time.Minute, fails: "not in effect yet"},
		"just begun":        {generation: 2, passive: true, members: []string{"n1", "n2"}, starting: true, waits: "proxies"},
		"in effect":         {generation: 2, passive: true, members: []string{"n1", "n2"}},
		"it was already on": {generation: 1},
	} {
		f := changing(t, "1gb", "2gb")
		f.W.Spec.Spec.Groups[0].Durability = fleet.Synchronous
		s, _ := f.Next(operation.Options{})
		f.Take(s)
		for node, goal := range f.W.Goals {
			goal.Instances[0].Settings, goal.Instances[0].Synchronous = 1, tc.generation
			assesstest.Redis(f.W, node).Redis.Settings = 1
			assesstest.SentinelOn(f.W, node).Sentinel.Passive = tc.passive
		}
		assesstest.Redis(f.W, "n1").Redis.InSync = &fleet.InSyncReport{Members: tc.members, Starting: tc.starting}
		f.W.Now = f.W.Now.Add(tc.after)
		s, _ = f.Next(operation.Options{})
		if op := s.Operations[0]; (op.Phase == fleet.OperationDone) != (tc.waits == "") || op.Refused != (tc.fails != "") ||
			!strings.Contains(op.Waits, tc.waits) || !strings.Contains(op.Outcome, tc.fails) {
			t.Errorf("%s: %+v", name, op)
		}
	}
}
