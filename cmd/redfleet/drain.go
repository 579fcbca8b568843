package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// drainFlags holds the flags of drain and undrain.
type drainFlags struct {
	conn     connection
	out      output
	kind     fleet.RequestKind
	deadline time.Duration
	skip     []string
	wait     bool
}

// drainReport is the JSON output of drain and undrain.
type drainReport struct {
	Fleet string `json:"fleet"`
	Node  string `json:"node"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	// Done is true if the node is safe to shut down or, after `undrain`, back in service.
	Done    bool   `json:"done"`
	Outcome string `json:"outcome"`
}

func newDrain() *cobra.Command {
	return (&drainFlags{kind: fleet.RequestDrain}).command(&cobra.Command{
		Use:   "drain NODE",
		Short: "Prepare a node for maintenance by moving its masters elsewhere",
		Long: `Performs a switchover for every master on a node, and waits until the node is safe to shut down. The node stays drained
until redfleet undrain, even across reboots: its servers are not promoted, no new instances start on it, and rolling
restarts leave its groups alone. Its replicas and sentinels keep running, and start again after a reboot.

A drain is refused if a group would lose its sentinel quorum, its master, or the replicas that it needs to accept
writes. Other drained nodes count as down. --skip GROUP accepts this for one group and leaves its master in place.
A cluster is checked per shard, and can still elect a replica on the drained node after a crash.

The command does not prompt and is safe to repeat. The coordinator does the work, even if this command exits.

Exit codes: 0 the node is safe to shut down (with --wait=false, only submitted) · 1 refused · 3 a switchover may have
lost writes · 6 not completed within --deadline, no coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet drain n1 && ssh root@n1 systemctl reboot
  redfleet drain n1 --deadline 2m --skip scratch`,
	})
}

func newUndrain() *cobra.Command {
	return (&drainFlags{kind: fleet.RequestUndrain}).command(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Return a drained node to service",
		Long: `Makes the servers of a drained node eligible for promotion again, and waits until they are in sync and its sentinels
are reachable. You can then drain the next node. Masters are not moved back; use redfleet failover GROUP --to NODE
for that. In a cluster, the coordinator rebalances the masters automatically.

Exit codes: 0 the node is back in service (with --wait=false, only submitted) · 6 not back within --deadline, no
coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet undrain n1
  redfleet undrain n1 --deadline 30m && redfleet drain n2`,
	})
}

func (f *drainFlags) command(cmd *cobra.Command) *cobra.Command {
	cmd.Args = args("NODE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) }
	cmd.ValidArgsFunction = completeNames(&f.conn, func(w world, args []string) []cobra.Completion {
		return slices.DeleteFunc(w.world.KnownNodes(), func(node string) bool {
			return len(args) > 0 || f.kind == fleet.RequestUndrain && !w.world.Drained(node)
		})
	})
	f.conn.flags(cmd)
	f.out.flag(cmd)
	flags := cmd.Flags()
	flags.DurationVar(&f.deadline, "deadline", 5*time.Minute, "time limit for the operation")
	flags.StringSliceVar(&f.skip, "skip", nil, "`GROUP` to ignore; repeatable")
	flags.BoolVar(&f.wait, "wait", true, "wait until the operation completes")
	flags.Bool("yes", false, "has no effect: this command never prompts")
	_ = flags.MarkHidden("yes") // fails only for an undefined flag
	return cmd
}

func (f *drainFlags) run(cmd *cobra.Command, node string) error {
	if f.deadline < time.Second {
		return usagef("--deadline is %s; use 1s or more, such as 5m", f.deadline)
	}
	defer lostOutput()()
	w, err := f.conn.load(cmd.Context())
	if err != nil {
		return err
	}
	if known := w.world.KnownNodes(); !slices.Contains(known, node) {
		return usagef("fleet %q has no node %q%s", w.name, node, didYouMean(node, known))
	}
	for _, group := range f.skip {
		if err := w.group(group); err != nil {
			return err
		}
	}
	r, err := f.carryOut(cmd, w, node)
	report := drainReport{Fleet: w.name, Node: node, Operation: r.ID, Done: err == nil && r.Phase == fleet.RequestDone, Outcome: r.Outcome}
	switch {
	case err != nil:
		report.Outcome = err.Error()
	case !report.Done:
		report.Outcome = fmt.Sprintf("operation %s submitted; follow it with: redfleet operations --fleet %s --watch", r.ID, w.name)
	}
	if f.out.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), report), err)
	}
	if err == nil {
		fmt.Fprintln(cmd.OutOrStdout(), report.Outcome)
	}
	return err
}

// carryOut submits the operation and returns its last known state.
func (f *drainFlags) carryOut(cmd *cobra.Command, w world, node string) (fleet.Request, error) {
	if refused := drain.Refusals(w.world, node, f.skip); f.kind == fleet.RequestDrain && len(refused) > 0 {
		return fleet.Request{}, fmt.Errorf("%s is not safe to shut down; nothing was changed:\n  %s\nuse --skip GROUP to accept this for a group", node, strings.Join(refused, "\n  "))
	}
	client, err := f.conn.client()
	if err != nil {
		return fleet.Request{}, err
	}
	defer client.Close()
	r := operation.New(ulid.Make().String(), who(cmd.Context()), time.Now(), f.kind, nil)
	r.Node, r.Skip, r.Within = node, f.skip, fleet.Duration(f.deadline)
	if r, err = f.conn.request(cmd.Context(), w.name, r); err != nil {
		return fleet.Request{}, err
	}
	if !f.wait {
		return r, nil
	}
	return f.follow(cmd, client, w.name, r)
}

// lastWordIn is how long past the deadline to wait for the coordinator's result.
const lastWordIn = 5 * time.Second

// follow waits for r. It withdraws a request that has not started by its deadline, so that masters
// do not move unexpectedly later.
func (f *drainFlags) follow(cmd *cobra.Command, client *consul.Client, name string, r fleet.Request) (fleet.Request, error) {
	done := func(r fleet.Request) bool { return r.Phase == fleet.RequestDone }
	r, err := followRequest(cmd.Context(), client, name, r, f.deadline+lastWordIn, func(r fleet.Request, words string) {
		if !done(r) {
			fmt.Fprintln(cmd.ErrOrStderr(), words)
		}
	}, done)
	if r.Phase == fleet.RequestMade && withdraw(context.WithoutCancel(cmd.Context()), rehearsal.Options{Client: client, Fleet: name}, r) == nil {
		return r, &exitError{exitUnreachable, errors.New("no coordinator started the operation, so it was withdrawn; nothing was changed")}
	}
	var result drain.Result
	_ = json.Unmarshal(r.Result, &result) // empty on success or refusal
	switch {
	case result.Late:
		return r, &exitError{exitUnreachable, errors.New(r.Outcome)}
	case result.Lossy:
		return r, &exitError{exitCheckFailed, errors.New(r.Outcome)}
	}
	return r, err
}
