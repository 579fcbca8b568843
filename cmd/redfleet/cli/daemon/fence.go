package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

func newFence() *cobra.Command {
	var config string
	var wait time.Duration
	var force forcedStart
	cmd := &cobra.Command{
		Use:   "fence INSTANCE",
		Short: "Decide whether a Redis instance may start, and in which role",
		Long: `Decides whether a Redis instance on this node may start, and writes its role to its redis.conf. The systemd unit runs
this before every server start (ExecStartPre). It needs neither Consul nor the agent, only the agent's state on disk
and responses from the group's sentinels and servers.

While the start is blocked, it retries until --wait expires. Exit codes: 0 the server may start, 4 it is held
(the rule and the reason are on stderr), 1 an error occurred on this node.

--force starts a held instance once, after a confirmation (exit code 2 if declined). Run it as root on the instance's node.
If Consul is reachable, it needs the role admin and is listed in redfleet audit.

  no-majority   too few members respond to identify the master. Use it only if the unreachable nodes are down: if they
                have promoted another master, the writes to one of the two are lost. It works for a new sentinel too.
  sync-loop     a replica was stopped for repeated full syncs. This retries now.`,
		Example: `  redfleet fence redis-sessions-6379
  journalctl -u redfleet-redis@sessions-6379     # the decision at the last start
  redfleet fence redis-sessions-6379 --force no-majority`,
		Args: cmdutil.ExactArgs("INSTANCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			o := boot.Options{
				Config: cfg, Instance: fleet.InstanceID(args[0]), Wait: wait,
				Tell: func(h boot.Held) { fmt.Fprintln(cmd.ErrOrStderr(), h.Error()) },
			}
			if cmd.Flags().Changed("force") {
				force.conn.AgentConfig = config
				return heldExit(force.run(cmd, o))
			}
			start, err := boot.Fence(cmd.Context(), o)
			if err == nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s %s\n", o.Instance, start)
			}
			return heldExit(err)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/agent.toml")
	cmd.Flags().DurationVar(&wait, "wait", 20*time.Second, "how long to retry while the start is blocked")
	force.flags(cmd)
	return cmd
}

// heldExit maps the error of a held instance to exitHalted.
func heldExit(err error) error {
	var held *boot.Held
	if errors.As(err, &held) {
		return admin.WithCode(admin.ExitHalted, fmt.Errorf("%w; nothing was started", err))
	}
	return err
}

// forcedStart is one run of fence --force.
type forcedStart struct {
	conn cmdutil.Connection
	rule string
	yes  bool
}

func (f *forcedStart) flags(cmd *cobra.Command) {
	f.conn.AddFlags(cmd)
	cmd.Flags().StringVar(&f.rule, "force", "", "start the instance once even though `RULE` blocks it: "+strings.Join(converge.Overridable(), " or "))
	cmd.Flags().BoolVar(&f.yes, "yes", false, "with --force: do not prompt")
}

func (f *forcedStart) run(cmd *cobra.Command, o boot.Options) error {
	if !slices.Contains(converge.Overridable(), f.rule) {
		return admin.Usagef("--force %s: only these rules can be overridden: %s", f.rule, strings.Join(converge.Overridable(), ", "))
	}
	client, err := f.authorize(cmd.Context(), o.Config.Fleet)
	if err != nil {
		return err
	}
	override, err := boot.PlanOverride(cmd.Context(), o, f.rule)
	if err != nil {
		return err
	}
	f.conn.Progress(forcedPlan(override, f.rule))
	if !f.yes && !cmdutil.Confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), fmt.Sprintf("Start %s on %s?", o.Instance, o.Config.Node)) {
		return admin.WithCode(admin.ExitPending, errors.New("nothing was started; --yes starts it without a prompt"))
	}
	if client != nil {
		f.record(cmd.Context(), client, o, override)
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
func (f *forcedStart) authorize(ctx context.Context, name string) (*consul.Client, error) {
	client, err := f.conn.Session().Consul()
	if err != nil {
		return nil, err
	}
	holder, err := rbac.Of(ctx, client, name)
	if err == nil && holder.Fleet.Covers(rbac.Admin) {
		return client, nil
	}
	switch {
	case errors.Is(err, consul.ErrOut):
		f.conn.Progress(fmt.Sprintf("warning: your role is not checked, and redfleet audit will not list this override: %v", err))
		return nil, nil //nolint:nilnil // see above
	case err != nil:
		return nil, err
	}
	return nil, admin.MissingRole(holder, name, rbac.Verb{Name: "fence", Needs: rbac.Admin}, "", nil)
}

// record writes an event, and with it the audit entry. A failure does not prevent the start.
func (f *forcedStart) record(ctx context.Context, client *consul.Client, o boot.Options, override boot.Override) {
	group := override.Instance.Group
	f.conn.Session().AuditGroup(group)
	event, err := records.Encode(fleet.Event{At: time.Now(), Who: cmdutil.Username(), Group: group, Node: o.Config.Node,
		What: fmt.Sprintf("the rule %s was overridden for %s on %s", f.rule, o.Instance, o.Config.Node), Why: override.Start.Reason})
	if err == nil {
		_, err = client.Txn(ctx, consul.Set(fleet.KeysOf(o.Config.Fleet).Event(ulid.Make().String()), event))
	}
	if err != nil {
		f.conn.Progress(fmt.Sprintf("warning: redfleet audit will not list this override: %v", err))
	}
}
