package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// forcedStart is one run of fence --force.
type forcedStart struct {
	conn connection
	rule string
	yes  bool
}

func (f *forcedStart) flags(cmd *cobra.Command) {
	f.conn.flags(cmd)
	cmd.Flags().StringVar(&f.rule, "force", "", "start the instance once even though `RULE` blocks it: "+strings.Join(converge.Overridable(), " or "))
	cmd.Flags().BoolVar(&f.yes, "yes", false, "with --force: do not prompt")
}

func (f *forcedStart) run(cmd *cobra.Command, o boot.Options) error {
	if !slices.Contains(converge.Overridable(), f.rule) {
		return usagef("--force %s: only these rules can be overridden: %s", f.rule, strings.Join(converge.Overridable(), ", "))
	}
	client, err := f.authorize(o.Config.Fleet)
	if err != nil {
		return err
	}
	if client != nil {
		defer client.Close()
	}
	override, err := boot.PlanOverride(cmd.Context(), o, f.rule)
	if err != nil {
		return err
	}
	f.conn.tell(forcedPlan(override, f.rule))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), fmt.Sprintf("Start %s on %s?", o.Instance, o.Config.Node)) {
		return &exitError{exitPending, errors.New("nothing was started; --yes starts it without a prompt")}
	}
	if client != nil {
		f.record(client, o, override)
	}
	if err := override.Apply(cmd.Context()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s was started\n", o.Instance)
	return err
}

// forcedPlan describes the start, and what it can cost.
func forcedPlan(o boot.Override, rule string) string {
	switch {
	case o.Instance.Kind == fleet.KindSentinel:
		return fmt.Sprintf("%s starts and monitors %s", o.Instance.ID, o.Start.Follow)
	case rule == fence.RuleNoMajority && o.Start.Follow == (fleet.Addr{}):
		return fmt.Sprintf("%s %s\nwarning: if the unreachable nodes have promoted another master, the writes to one of the two are lost when they reconnect", o.Instance.ID, o.Start)
	}
	return fmt.Sprintf("%s %s", o.Instance.ID, o.Start)
}

// authorize requires the role admin. It returns no client if Consul is unreachable, which is likely when most nodes are
// down; access to the agent's key and state is then the only check.
func (f *forcedStart) authorize(name string) (*consul.Client, error) {
	client, err := f.conn.client()
	if err != nil {
		return nil, err
	}
	holder, err := rbac.Of(f.conn.context(), client, name)
	if err == nil && holder.Fleet.Covers(rbac.Admin) {
		return client, nil
	}
	client.Close()
	switch {
	case errors.Is(err, consul.ErrOut):
		f.conn.tell(fmt.Sprintf("warning: your role is not checked, and redfleet audit will not list this override: %v", err))
		return nil, nil //nolint:nilnil // see above
	case err != nil:
		return nil, err
	}
	return nil, lacks(holder, name, rbac.Verb{Name: "fence", Needs: rbac.Admin}, "", nil)
}

// record writes an event, and with it the audit entry. A failure does not prevent the start.
func (f *forcedStart) record(client *consul.Client, o boot.Options, override boot.Override) {
	ctx, group := f.conn.context(), override.Instance.Group
	trailOf(ctx).entry.Groups = []string{group}
	event, err := records.Encode(fleet.Event{At: time.Now(), Who: who(ctx), Group: group, Node: o.Config.Node,
		What: fmt.Sprintf("the rule %s was overridden for %s on %s", f.rule, o.Instance, o.Config.Node), Why: override.Start.Reason})
	if err == nil {
		_, err = client.Txn(ctx, consul.Set(fleet.KeysOf(o.Config.Fleet).Event(ulid.Make().String()), event))
	}
	if err != nil {
		f.conn.tell(fmt.Sprintf("warning: redfleet audit will not list this override: %v", err))
	}
}
