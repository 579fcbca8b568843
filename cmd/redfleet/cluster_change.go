package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/view"
)

// scalingExits ends the help of the verbs that scale a cluster or move its slots.
const scalingExits = `

It shows its plan first, and asks. The coordinator does the work; this command may end before, and "redfleet operations"
follows, pauses and resumes it.

Exit codes: 0 asked for, with --wait done, or nothing to change · 1 refused, or it halted · 2 it asked, and nobody agreed ·
5 somebody changed the spec just now · 6 Consul cannot be reached, or --timeout is over.`

// clusterChange is what those verbs share.
type clusterChange struct {
	conn        connection
	out         output
	yes, dryRun bool
	patience    patience
	throttle    int
	byKeys      bool
}

// scalingDocument is what they write with -o json.
type scalingDocument struct {
	// ID is the operation's; empty when none was made.
	ID string `json:"id"`
	scaling.Plan
	// Shares are what rebalance measured.
	Shares []shardShare `json:"shares,omitempty"`
	// Phase, Outcome and Progress are how the operation stands, with --wait at its end.
	Phase    fleet.RequestPhase `json:"phase"`
	Outcome  string             `json:"outcome"`
	Progress fleet.SlotProgress `json:"progress,omitzero"`

	// spec, where there is one, is written with the request.
	spec    *fleet.SpecRecord
	request fleet.Request
	// needless says why nothing has to be done.
	needless string
}

// verb gives a command its flags, and has it carry out what plan gives for the cluster that its first argument names.
func (c *clusterChange) verb(cmd *cobra.Command, plan func(e *editor, g fleet.GroupSpec, args []string) (scalingDocument, error)) *cobra.Command {
	cmd.Long += scalingExits
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case c.out.json() && !c.yes && !c.dryRun:
			return usagef("it asks before it changes anything, which -o json leaves no room for; give --yes or --dry-run too")
		case c.throttle < 0:
			return usagef("--keys-per-second is %d; give a number above 0, or leave it out for no limit", c.throttle)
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
		return c.carryOut(cmd, e, doc)
	}
	c.conn.flags(cmd)
	c.out.flag(cmd)
	cmd.Flags().BoolVar(&c.yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "show the plan, and change nothing")
	c.patience.flags(cmd, untilDone, time.Hour)
	return cmd
}

// moveFlags are those of a verb by which slots can move.
func (c *clusterChange) moveFlags(cmd *cobra.Command) {
	cmd.Flags().IntVar(&c.throttle, "keys-per-second", 0, "move no more than `N` keys a second")
	cmd.Flags().BoolVar(&c.byKeys, "by-keys", false, "move key by key, also where the engine can move whole slots")
}

// clusterNamed is a cluster as the spec has it.
func clusterNamed(e *editor, name string) (fleet.GroupSpec, error) {
	var known []string
	if e.now.Spec != nil {
		for _, g := range e.now.Spec.Spec.WithDefaults().Groups {
			if known = append(known, g.Name); g.Name == name && g.Topology == fleet.Cluster {
				return g, nil
			} else if g.Name == name {
				return g, fmt.Errorf("group %s is no cluster: its topology is %s, and its nodes are changed in the spec: redfleet apply", name, g.Topology)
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
	case !c.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Do this?"):
		return &exitError{exitPending, errors.New("nothing was changed; --yes agrees without being asked")}
	}
	r := doc.request
	r.By, r.Cluster.KeysPerSecond, r.Cluster.ByKeys = who(cmd.Context()), c.throttle, c.byKeys
	if err := e.ask(cmd, doc.spec, r); err != nil {
		return err
	}
	if !c.out.json() {
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s is made; follow it with: redfleet operations --fleet %s --watch\n", r.ID, e.name)
	}
	if c.patience.wait {
		if r, err = awaitRequest(cmd.Context(), e.client, e.name, r, c.patience.timeout, cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	doc.ID, doc.Phase, doc.Progress = r.ID, r.Phase, r.Cluster.Progress
	return c.tell(cmd, doc, r.Outcome)
}

// ask writes a request, with a spec where there is one.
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
