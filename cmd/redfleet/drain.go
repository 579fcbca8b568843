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
	"github.com/redfleet/redfleet/internal/consul"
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
	// Done means the node is safe to shut down or, after undrain, back in service.
	Done    bool   `json:"done"`
	Outcome string `json:"outcome"`
}

func newDrain() *cobra.Command {
	return (&drainFlags{kind: fleet.RequestDrain}).command(&cobra.Command{
		Use:   "drain NODE",
		Short: "Make a node fit to go down: move its masters away, and keep them away",
		Long: `Moves every master away from a node by a planned failover, and waits until the node may go down. Until redfleet
undrain, also over a reboot, no server there is promoted, nothing new starts there, and a rollout leaves its groups
alone. Its replicas and sentinels go on, and come back after a reboot.

It is refused where a group would lose the quorum of its sentinels, its master, or the replicas that it needs to
take writes. Other nodes that are drained count as gone. --skip GROUP accepts that for one group, whose master is
then not moved. In a cluster each shard is judged so; its masters can still elect a replica on the node after a crash.

It asks nothing, and can be run again. The coordinator does it, so that this command may end before.

Exit codes: 0 the node may go down; with --wait=false only: asked for · 1 refused · 3 a failover may have lost
writes · 6 not done within --deadline, no coordinator leads, or Consul cannot be reached.`,
		Example: `  redfleet drain n1 && ssh root@n1 systemctl reboot
  redfleet drain n1 --deadline 2m --skip scratch`,
	})
}

func newUndrain() *cobra.Command {
	return (&drainFlags{kind: fleet.RequestUndrain}).command(&cobra.Command{
		Use:   "undrain NODE",
		Short: "Take a drain back, and wait until the node's groups can count on it",
		Long: `Lets the servers of a drained node be promoted again, and waits until they are in step and its sentinels are
reached. Then the next node can be drained. No master is moved back; redfleet failover GROUP --to NODE does that.
The masters of a cluster are brought apart again by the coordinator.

Exit codes: 0 its groups can count on it; with --wait=false only: asked for · 6 not back within --deadline, no
coordinator leads, or Consul cannot be reached.`,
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
	flags.DurationVar(&f.deadline, "deadline", 5*time.Minute, "how long it may take")
	flags.StringSliceVar(&f.skip, "skip", nil, "`GROUP` that is not looked after; repeatable")
	flags.BoolVar(&f.wait, "wait", true, "wait until it is done")
	flags.Bool("yes", false, "changes nothing: it does not ask")
	_ = flags.MarkHidden("yes") // fails only for an undefined flag
	return cmd
}

func (f *drainFlags) run(cmd *cobra.Command, node string) error {
	if f.deadline < time.Second {
		return usagef("--deadline is %s; give it 1s or more, as in 5m", f.deadline)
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
		report.Outcome = fmt.Sprintf("operation %s is made; follow it with: redfleet operations --fleet %s --watch", r.ID, w.name)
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
		return fleet.Request{}, fmt.Errorf("%s must not go down, and nothing was changed:\n  %s\n--skip GROUP accepts that for a group", node, strings.Join(refused, "\n  "))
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
		return r, &exitError{exitUnreachable, errors.New("no coordinator has begun with it, and it was taken back; nothing was changed")}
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
