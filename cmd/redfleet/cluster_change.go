package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/keeper"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// scalingExits is the help footer of commands that scale a cluster or move slots.
const scalingExits = `

The command shows its plan and prompts for confirmation. The coordinator does the work, even if this command exits. Use
"redfleet operations" to follow, pause or resume it.

Exit codes: 0 submitted (with --wait, completed), or nothing to change · 1 refused or halted · 2 not confirmed ·
5 the spec was changed concurrently · 6 Consul is unreachable, or --timeout expired.`

// clusterChange holds the flags shared by the scaling commands.
type clusterChange struct {
	conn        connection
	out         output
	yes, dryRun bool
	patience    patience
	throttle    int
	byKeys      bool
	evict       bool
}

// scalingDocument is the JSON output of the scaling commands.
type scalingDocument struct {
	// ID is the operation ID. Empty with `--dry-run` or if nothing needs to change.
	ID string `json:"id"`
	scaling.Plan
	// Shares lists each shard's share of memory or load, if measured.
	Shares []shardShare `json:"shares,omitempty"`
	// Phase and Outcome are the operation's status, which is final with `--wait`. Progress is present with `--wait` if
	// slots moved.
	Phase    fleet.RequestPhase `json:"phase"`
	Outcome  string             `json:"outcome"`
	Progress fleet.SlotProgress `json:"progress,omitzero"`

	// spec, if set, is written with the request.
	spec    *fleet.SpecRecord
	request fleet.Request
	// needless is the reason that no change is needed.
	needless string
}

// verb adds the shared flags to cmd and sets it to run plan for the cluster named by its first
// argument.
func (c *clusterChange) verb(cmd *cobra.Command, plan func(e *editor, g fleet.GroupSpec, args []string) (scalingDocument, error)) *cobra.Command {
	cmd.Long += scalingExits
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case c.out.json() && !c.yes && !c.dryRun:
			return usagef("cannot prompt for confirmation with -o json; add --yes or --dry-run")
		case c.throttle < 0:
			return usagef("--keys-per-second is %d; use a number above 0, or omit it for no limit", c.throttle)
		}
		e, err := c.conn.edit(cmd, "")
		if err != nil {
			return err
		}
		defer e.client.Close()
		g, err := clusterNamed(e, args[0])
		if err != nil {
			return err
		}
		doc, err := plan(e, g, args)
		if err != nil {
			return err
		}
		request := &doc.request.Cluster
		request.KeysPerSecond, request.ByKeys, request.AllowEviction = c.throttle, c.byKeys, c.evict
		if len(doc.Moves) > 0 && len(doc.Refused) == 0 {
			c.preflight(cmd.Context(), e.now, &doc)
		}
		return c.carryOut(cmd, e, doc)
	}
	c.conn.flags(cmd)
	c.out.flag(cmd)
	cmd.Flags().BoolVar(&c.yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "show the plan without changing anything")
	c.patience.flags(cmd, untilDone, time.Hour)
	return cmd
}

// moveFlags adds the flags of commands that can move slots.
func (c *clusterChange) moveFlags(cmd *cobra.Command) {
	cmd.Flags().IntVar(&c.throttle, "keys-per-second", 0, "migrate at most `N` keys per second")
	cmd.Flags().BoolVar(&c.byKeys, "by-keys", false, "migrate key by key, even if the engine supports atomic slot migration")
	cmd.Flags().BoolVar(&c.evict, "allow-eviction", false, "move slots even if the receiving shards have to evict keys")
	c.conn.keyFlag(cmd)
}

// preflightFor is how long planning may measure keys.
const preflightFor = 10 * time.Second

// preflight refuses a plan whose keys are too large to migrate, or do not fit their targets. That takes the fleet key and
// a connection to the masters. Without them the plan gets a warning, and the coordinator's own check applies.
func (c *clusterChange) preflight(ctx context.Context, now fleet.World, doc *scalingDocument) {
	const later = "the coordinator checks each batch before it moves, and halts if it cannot be moved"
	switch unmeasured, err := c.checkMoves(ctx, now, *doc); {
	case errors.Is(err, slotmove.ErrCannot):
		doc.Refused = append(doc.Refused, "the slots "+err.Error())
	case err != nil:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("key sizes and free memory were not checked (%v); %s", err, later))
	case unmeasured > 0:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("the sizes of %s were only estimated; %s", count(int(unmeasured), "key"), later))
	}
}

func (c *clusterChange) checkMoves(ctx context.Context, now fleet.World, doc scalingDocument) (unmeasured int64, err error) {
	key, err := c.conn.loadKey()
	if err != nil {
		return 0, err
	}
	servers, err := c.conn.servers(ctx, now, key, doc.Group)
	if err != nil {
		return 0, err
	}
	password, err := secret.NewPassword(servers.Password)
	if err != nil {
		return 0, err
	}
	layout := now.Cluster(doc.Group)
	if layout == nil {
		return 0, errors.New("the addresses of the instances are not known yet")
	}
	k := keeper.Open(keeper.Options{Layout: layout, Password: password, Network: servers.Network})
	defer k.Close()
	doc.request.Cluster.Moves = doc.Moves
	return k.Preflight(ctx, doc.request.Cluster, preflightFor)
}

// clusterNamed returns the spec of the named cluster.
func clusterNamed(e *editor, name string) (fleet.GroupSpec, error) {
	var known []string
	if e.now.Spec != nil {
		for _, g := range e.now.Spec.Spec.WithDefaults().Groups {
			if known = append(known, g.Name); g.Name == name && g.Topology == fleet.Cluster {
				return g, nil
			} else if g.Name == name {
				return g, fmt.Errorf("group %s is not a cluster (its topology is %s); to change its nodes, edit the spec and run redfleet apply", name, g.Topology)
			}
		}
	}
	return fleet.GroupSpec{}, usagef("fleet %q has no group %q%s", e.name, name, didYouMean(name, known))
}

func clusterRequest(by string, kind fleet.RequestKind, group string) fleet.Request {
	return operation.New(ulid.Make().String(), by, time.Now(), kind, []string{group})
}

func (c *clusterChange) carryOut(cmd *cobra.Command, e *editor, doc scalingDocument) (err error) {
	if !c.out.json() {
		if err := view.Scaling(cmd.OutOrStdout(), doc.Plan, shareWords(doc.Shares), style(cmd.OutOrStdout())); err != nil {
			return err
		}
	}
	switch {
	case len(doc.Refused) > 0:
		return fmt.Errorf("nothing was changed: %s", strings.Join(doc.Refused, "; "))
	case doc.needless != "":
		return c.tell(cmd, doc, doc.needless+"; nothing to change")
	case c.dryRun:
		return c.tell(cmd, doc, "nothing was changed: --dry-run")
	case !c.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Continue?"):
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	r := doc.request
	r.By = who(cmd.Context())
	if err := e.ask(cmd, doc.spec, r); err != nil {
		return err
	}
	if !c.out.json() {
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s submitted; follow it with: redfleet operations --fleet %s --watch\n", r.ID, e.name)
	}
	if c.patience.wait {
		if r, err = awaitRequest(cmd.Context(), e.client, e.name, r, c.patience.timeout, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	doc.ID, doc.Phase, doc.Progress = r.ID, r.Phase, r.Cluster.Progress
	return c.tell(cmd, doc, r.Outcome)
}

// ask writes a request, together with spec if it is not nil.
func (e *editor) ask(cmd *cobra.Command, spec *fleet.SpecRecord, r fleet.Request) error {
	if spec != nil {
		return e.write(cmd.Context(), *spec, r)
	}
	made, err := records.Encode(r)
	if err == nil {
		_, err = e.client.Txn(cmd.Context(), consul.Create(fleet.KeysOf(e.name).Request(r.ID), made))
	}
	return err
}

func (c *clusterChange) tell(cmd *cobra.Command, doc scalingDocument, outcome string) (err error) {
	if doc.Outcome = outcome; c.out.json() {
		return writeJSON(cmd.OutOrStdout(), doc)
	}
	if outcome != "" {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), outcome)
	}
	return err
}
