package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// removeFlags holds the flags of node remove.
type removeFlags struct {
	conn connection
	out  output
	with string
	yes  bool
	// failover moves the node's masters away first.
	failover bool
	patience patience
}

func newNodeRemove() *cobra.Command {
	var f removeFlags
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from all its groups, or replace it",
		Long: `Decommissions a node by removing it from all its groups. With --replace-with, a node that has already joined takes
over its data and sentinels. The command shows the changes and prompts for confirmation.

If the node is online, its instances are stopped. No files are deleted. The remaining sentinels are then reset one at
a time, at least 30 s apart, and only while the master is healthy and the other sentinels could promote a replica.
The coordinator performs these steps, so they continue after this command exits.

If NODE is online and runs a master, the removal requires --failover. This first performs a switchover, as
redfleet failover does, without losing acknowledged writes.

In a cluster, the node's instances are recreated on the other nodes or on its replacement. Once they are in sync, its
masters are switched over, with or without --failover.

A new host that reuses the old node name needs no command. If its address differs and other nodes run version 0.1.0
agents, use "remove NODE --replace-with NODE" to make the sentinels forget the old address.

Exit codes: 0 submitted, or completed with --wait · 1 refused · 5 the spec was changed concurrently, or another
operation is queued or is changing the members · 6 cannot reach Consul, or --timeout expired.`,
		Example: `  redfleet node remove n3 --replace-with n4 --wait
  redfleet node remove n3                  # without a replacement
  redfleet node remove n1 --failover       # n1 is a master
  redfleet node remove n3 --yes -o json`,
		Args: args("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.out.json() && !f.yes {
				return usagef("cannot prompt for confirmation with -o json; add --yes")
			}
			return f.run(cmd, args[0])
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f.conn.flags(cmd)
	f.out.flag(cmd)
	f.conn.keyFlag(cmd)
	cmd.Flags().BoolVar(&f.failover, "failover", false, "switch over any masters on the node first (requires the fleet key)")
	cmd.Flags().StringVar(&f.with, "replace-with", "", "replacement `NODE`")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	f.patience.flags(cmd, untilDone, 15*time.Minute)
	return cmd
}

func (f *removeFlags) run(cmd *cobra.Command, node string) error {
	e, err := f.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	p := replace.Replace(e.now, node, f.with)
	clusters := clustersWithout(e.now, node, f.with)
	if len(p.Groups) == 0 && len(clusters) > 0 {
		p = replace.Plan{Node: node, With: f.with}
	}
	doc := nodeRemoval{p.Document(), clusters.plans()}
	if node == f.with && len(p.Groups) == 0 && e.now.Reports[node].Alive { // the agents may have handled it already
		doc.Refused = []string{}
		return f.tell(cmd.OutOrStdout(), doc, fleet.Request{Phase: fleet.RequestDone, Outcome: "no sentinel knows an old address of " + node + ": there is nothing to do"})
	}
	if !f.out.json() {
		if err := errors.Join(view.Replacement(cmd.OutOrStdout(), p, style(cmd.OutOrStdout())), clusters.show(cmd.OutOrStdout())); err != nil {
			return err
		}
	}
	if err := cmp.Or(busy(admin.Reshaping(e.now, p)), refused(e.now, append(f.objections(p), clusters.refused()...))); err != nil {
		return err
	}
	if f.failover && len(p.Moves) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s is the master of %s: a switchover will run first, pausing writes for about 0.3 s.\n", node, strings.Join(p.Moves, ", "))
	}
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Continue?") {
		return errors.New("nothing was changed")
	}
	moves, err := f.moves(cmd, e.client, e.name, node, p.Moves)
	if err != nil {
		return err
	}
	if len(moves) > 0 && (e.now.Leader == nil || *e.now.Leader == "") { // no leader, so switch over locally
		for _, o := range moves {
			d, err := rehearsal.Failover(cmd.Context(), o)
			if err := moved(cmd, o, d, err); err != nil {
				return err
			}
		}
		if err := f.conn.patiently(cmd.Context(), e.read); err != nil {
			return err
		}
		p, moves = replace.Replace(e.now, node, f.with), nil
		if err := refused(e.now, p.Objections()); err != nil {
			return fmt.Errorf("the masters were switched over, but no node was removed: %w", err)
		}
		doc.Document = p.Document()
	}
	return f.ask(cmd, e, p, clusters, moves, doc)
}

// nodeRemoval is what node remove -o json writes.
type nodeRemoval struct {
	replace.Document
	// Clusters lists the plans for the affected clusters, each of which gets its own operation.
	Clusters []scaling.Plan `json:"clusters,omitempty"`
}

// ask writes the spec with the operations and follows them. doc reports the first operation.
func (f *removeFlags) ask(cmd *cobra.Command, e *editor, p replace.Plan, clusters resized, moves []rehearsal.Options, doc nodeRemoval) (err error) {
	var first, made []fleet.Request
	for _, o := range moves {
		first = append(first, failoverOf(o))
	}
	if len(p.Groups) > 0 {
		made = append(made, replace.Made(ulid.Make().String(), who(cmd.Context()), time.Now(), p))
	}
	rec := replace.NewSpec(*e.now.Spec, p)
	for _, c := range clusters {
		rec, made = withSize(rec, c.want), append(made, clusterRequest(who(cmd.Context()), fleet.RequestScale, c.want.Name))
	}
	if err := e.write(cmd.Context(), rec, slices.Concat(first, made)...); err != nil {
		return err
	}
	for _, r := range made {
		if !f.out.json() {
			fmt.Fprintf(cmd.OutOrStdout(), "operation %s submitted; follow it with: redfleet operations --fleet %s --watch\n", r.ID, e.name)
		}
	}
	if err := f.followMoves(cmd, moves, first, made[0]); err != nil {
		return err
	}
	for i := 0; f.patience.wait && i < len(made); i++ {
		if made[i], err = awaitRequest(cmd.Context(), e.client, e.name, made[i], f.patience.timeout, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	return f.tell(cmd.OutOrStdout(), doc, made[0])
}

// objections returns the plan's objections, except those that --failover resolves.
func (f *removeFlags) objections(p replace.Plan) []string {
	if f.failover {
		return p.Refused
	}
	return p.Objections()
}

// moves returns the switchovers that precede the removal.
func (f *removeFlags) moves(cmd *cobra.Command, client *consul.Client, name, node string, groups []string) ([]rehearsal.Options, error) {
	if len(groups) == 0 {
		return nil, nil
	}
	key, err := f.conn.loadKey()
	if err != nil {
		return nil, err
	}
	var out []rehearsal.Options
	for _, group := range groups {
		out = append(out, rehearsal.Options{Client: client, Fleet: name, Group: group, Kind: drill.Failover, From: node, Key: key,
			Timeout: failoverWait, Who: who(cmd.Context()), Effects: effect.New(nil),
			Tell: func(format string, args ...any) { fmt.Fprintf(cmd.ErrOrStderr(), format+"\n", args...) }})
	}
	return out, nil
}

// followMoves waits for the switchovers and aborts removal r if one is refused. The coordinator
// completes the switchovers and the removal even if the terminal closes.
func (f *removeFlags) followMoves(cmd *cobra.Command, moves []rehearsal.Options, requests []fleet.Request, r fleet.Request) error {
	defer lostOutput()()
	for i, o := range moves {
		d, err := followFailover(cmd.Context(), o, requests[i], cmd.ErrOrStderr())
		if cmd.Context().Err() != nil {
			return err
		}
		if err := moved(cmd, o, d, err); err != nil {
			for j := i + 1; j < len(moves); j++ {
				_ = withdraw(cmd.Context(), moves[j], requests[j]) // if it has started, letting it finish is harmless
			}
			_, aborted := held(cmd, &f.conn, r.ID, "aborted", abort, nil)
			return errors.Join(err, aborted)
		}
	}
	return nil
}

// moved prints a switchover's result. It returns an error if the master is still on the node or the
// group is unhealthy.
func moved(cmd *cobra.Command, o rehearsal.Options, d drill.Switched, err error) error {
	switch {
	case errors.Is(err, rehearsal.ErrElsewhere):
		fmt.Fprintln(cmd.ErrOrStderr(), err)
		return nil
	case errors.Is(err, rehearsal.ErrLocked):
		return &exitError{exitLocked, err}
	case err == nil && !d.Whole:
		err = fmt.Errorf("the group is not healthy after %s: %s", failoverWait, d.Why)
	}
	if err != nil {
		return fmt.Errorf("switchover of group %s did not complete; no node was removed: %w", o.Group, err)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "group %s: %s\n", o.Group, strings.Join(d.Summary(), "; "))
	return nil
}

// failoverWait is how long a group may take to become healthy after a switchover.
const failoverWait = 2 * time.Minute

// refused returns an error if there are objections or another operation is queued.
func refused(now fleet.World, objections []string) error {
	if len(objections) > 0 {
		return fmt.Errorf("nothing was changed:\n  %s", strings.Join(objections, "\n  "))
	}
	return busy(admin.Queued(now))
}

// busy maps a conflict with another operation to exitLocked.
func busy(err error) error {
	if err == nil {
		return nil
	}
	return &exitError{exitLocked, err}
}

func (f *removeFlags) tell(w io.Writer, doc nodeRemoval, r fleet.Request) error {
	if f.out.json() {
		doc.ID, doc.Phase, doc.Outcome = r.ID, r.Phase, r.Outcome
		return writeJSON(w, doc)
	}
	if r.Outcome == "" {
		return nil
	}
	_, err := fmt.Fprintln(w, r.Outcome)
	return err
}
