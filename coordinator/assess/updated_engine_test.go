package assess_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUpdatedEngineIsAWarning(t *testing.T) {
	t.Parallel()
	const server = "the engine was updated on n2, but the old binary is still in use by 1 server; run: redfleet restart main"
	replaced := func(state fleet.State) { at.Redis(state, "n2").DeletedBinary = true }
	older := func(state fleet.State) { at.Redis(state, "n2").Redis.Version = "6.2.0" }
	for name, c := range map[string]struct {
		edit func(fleet.State)
		want string
	}{
		"no update":        {func(fleet.State) {}, ""},
		"the same version": {replaced, server},
		"another version":  {older, server},
		"an offline node":  {func(state fleet.State) { replaced(state); at.Kill(state, "n2") }, ""},
		"an adopted unit with its own binary": {func(state fleet.State) {
			older(state)
			at.Redis(state, "n2").Under = "redis-server.service"
		}, ""},
		"a rollout": {func(state fleet.State) {
			older(state)
			state.Operations["r"] = fleet.Operation{Kind: fleet.OperationRollout, Phase: fleet.OperationWaves, Groups: []string{at.Group}}
		}, ""},
		"sentinels": {func(state fleet.State) {
			at.SentinelOn(state, "n1").DeletedBinary, at.SentinelOn(state, "n3").DeletedBinary = true, true
		}, "the engine was updated on n1 and n3, but the old binary is still in use by 2 sentinels; restart one sentinel at a time"},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		state.Operations = map[string]fleet.Operation{}
		c.edit(state)
		a := assess.Group(state, at.Group)
		if got := strings.Join(a.Warnings, "\n"); got != c.want || c.want != "" && !assess.Verified(a) {
			t.Errorf("%s: the warnings are %q, want %q; %s", name, got, c.want, a.Reason)
		}
	}
}
