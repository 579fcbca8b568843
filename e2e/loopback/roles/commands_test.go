//go:build long

package roles

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// commandCase describes how to test one command. Group commands target main or the cluster.
type commandCase struct {
	command string
	// params lists the arguments and then the flags, by their API names.
	params []string
	args   int
	// refused is part of the error expected despite authorization. If empty, the command must
	// succeed.
	refused string
	// shows is what the command must print about main.
	shows string
	// view is the web UI route. button and sight select the command's button or output.
	view, button, sight string
	// before resets the state so that the command can run again.
	before func()
}

// pendingID is the ID of a pending restart of main. Each group has an earlier paused operation, so new
// ones stay queued and can be deleted.
const pendingID = "01000000000000000000000009"

const slowArgument = "an-argument-that-is-data"

func (s *site) blockQueues() {
	for i, group := range []string{"main", "other", "shards"} {
		op := operation.New(fmt.Sprintf("%s%d", pendingID[:25], i), "test", time.Now(), fleet.OperationRollout, []string{group})
		op.Paused = "test"
		s.put(s.Keys.Operation(op.ID), op)
	}
}

// resetFunc returns a function that deletes the operations created since blockQueues, restores the spec and
// recreates held.
func (s *site) resetFunc(spec, paused string) func() {
	return func() {
		state, err := s.World(s.t.Context())
		errtest.Must(s.t, err)
		ops := []consul.Op{consul.Set(s.Keys.Spec(), []byte(spec))}
		for _, op := range operation.Open(state) {
			if op.ID > pendingID {
				ops = append(ops, consul.Delete(s.Keys.Operation(op.ID)))
			}
		}
		s.write(ops...)
		op := operation.Upon(*state.Spec, *state.Spec, operation.New(pendingID, "test", time.Now(), fleet.OperationRollout, []string{"main"}))
		op.Paused, op.Rollout.Again = paused, true
		s.put(s.Keys.Operation(pendingID), op)
		s.waitIdle()
		waittest.NoError(s.t, time.Minute, func() error {
			g, err := records.LoadGroupState(s.t.Context(), s.Client, s.Name, "main", time.Now())
			stored := g.State.Operations[pendingID]
			return fleettest.Expect(err == nil && stored.At.Equal(op.At) && len(operation.Open(g.State)) == 2, "the view of group main is out of date")
		})
	}
}

func (s *site) waitHealthy() { s.must("verify", "main", "--wait") }

// liveCases returns the cases that act on the servers or need an unblocked queue.
func (s *site) liveCases() []commandCase {
	main, node := []string{"group=main"}, []string{"node=n4"}
	return []commandCase{
		{command: "verify", params: append(main, "wait=true"), args: 1},
		{command: "compare", params: main, args: 1, before: s.waitHealthy},
		{command: "failover", params: append(main, "yes=true"), args: 1, view: "#/group/main", button: pagetest.Button("failover") + ":not([data-to])", before: s.waitHealthy},
		{command: "drain", params: node, args: 1, view: "#/node/n4", button: pagetest.Button("drain"), before: func() { s.must("undrain", "n4") }},
		{command: "undrain", params: node, args: 1, view: "#/node/n4", button: pagetest.Button("undrain"), before: func() { s.must("drain", "n4") }},
		{command: "cluster repair", params: []string{"group=shards"}, args: 1, before: func() { s.must("undrain", "n4") }},
	}
}

// rotationCases returns three cases that must run in sequence.
func (s *site) rotationCases() []commandCase {
	params, n := []string{"group=main", "yes=true", "wait=true"}, 0
	return []commandCase{
		{command: "credentials rotate", params: append(params, "password-file=new.pass"), args: 1, before: func() {
			n++
			s.WriteFile("new.pass", fmt.Sprintf("a-new-password-of-the-test-%d\n", n))
		}},
		{command: "credentials revert", params: params, args: 1},
		{command: "credentials finish", params: params, args: 1},
	}
}

// queuedCases returns the read-only cases and those whose operations queue behind blockQueues.
func (s *site) queuedCases(own string) []commandCase {
	spec := s.state()[s.Keys.Spec()]
	fresh, main, shards := s.resetFunc(spec, ""), []string{"group=main", "yes=true"}, []string{"group=shards", "yes=true"}
	id, of := []string{"id=" + pendingID}, fmt.Sprintf("[data-operation=%q]", pendingID)
	s.WriteFile("old.pass", "the-password-of-no-server\n")
	s.WriteFile("own.toml", own)
	return []commandCase{
		{command: "status", params: main[:1], args: 1, view: "#/group/main", sight: "[data-master]", before: fresh},
		{command: "alerts", params: main[:1], args: 1},
		{command: "events", params: main[:1], args: 1},
		{command: "replay", params: main[:1], args: 1},
		{command: "top", params: main[:1], args: 1, view: "#/group/main", sight: "[data-server]"},
		{command: "slowlog", params: main[:1], args: 1, shows: slowArgument, view: "#/group/main", sight: "#slow-arguments",
			before: func() { s.must("cli", "main", "eval", "for i = 1, 1e7 do end", "0", slowArgument) }},
		{command: "clients", params: main[:1], args: 1, view: "#/group/main", sight: "#clients"},
		{command: "nodes", view: "#/nodes", sight: `[data-node="n4"]`},
		{command: "operations", shows: pendingID, view: "#/operations", sight: of},
		{command: "audit", view: "#/audit", sight: "[data-audit]"},
		{command: "spec show", shows: `"main"`},
		{command: "spec history"},
		{command: "spec diff"},
		{command: "url", params: main[:1], args: 1, view: "#/connect/main", sight: "[data-endpoint]"},
		{command: "restart", params: main, args: 1, view: "#/group/main", button: pagetest.Button("restart"), before: fresh},
		{command: "operations pause", params: id, args: 1, view: "#/operations", button: of + " " + pagetest.Button("operations pause"), before: fresh},
		{command: "operations resume", params: id, args: 1, view: "#/operations", button: of + " " + pagetest.Button("operations resume"), before: s.resetFunc(spec, "test")},
		{command: "operations abort", params: id, args: 1, view: "#/operations", button: of + " " + pagetest.Button("operations abort"), before: fresh},
		{command: "plan", params: []string{"file=own.toml"}, args: 1, before: fresh},
		{command: "apply", params: []string{"file=own.toml", "yes=true"}, args: 1, before: fresh},
		{command: "spec revert", params: []string{"yes=true"}, before: fresh},
		{command: "node remove", params: []string{"node=n1", "yes=true"}, args: 1, refused: "no server would be left"},
		{command: "group remove", params: main, args: 1, before: fresh},
		{command: "group purge", params: main, args: 1, refused: "main", before: fresh},
		{command: "group reopen", params: main, args: 1, refused: "is not closed", before: fresh},
		{command: "cluster scale", params: append(shards, "shards=4"), args: 1, refused: "has half", before: fresh},
		{command: "cluster rebalance", params: shards, args: 1, before: fresh},
		{command: "cluster move", params: append(shards, "slots=1", "to=2"), args: 1, before: fresh},
		{command: "cluster remove", params: []string{"group=shards", "shard=3", "yes=true"}, args: 2, refused: "shard", before: fresh},
		{command: "key rotate", params: []string{"yes=true"}, refused: "key"},
		{command: "adopt", params: []string{"group=found", "password-file=old.pass", "yes=true"}, args: 1, refused: "found"},
		{command: "fleet migrate", params: []string{"fleet=shop", "back=true", "yes=true"}, args: 1},
		{command: "proxy forget", params: []string{"name=app1"}, args: 1, before: func() {
			s.put(s.Keys.Proxy("app1"), fleet.ProxyReport{Format: fleet.Format, Name: "app1", State: fleet.ProxyStopped})
		}},
	}
}

// commandLine returns the case's command line.
func (c commandCase) commandLine() []string {
	words := strings.Fields(c.command)
	for i, p := range c.params {
		if _, value, _ := strings.Cut(p, "="); i < c.args {
			words = append(words, value)
		} else {
			words = append(words, "--"+p)
		}
	}
	return words
}
