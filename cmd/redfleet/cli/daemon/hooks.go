package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/systemd"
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
                It also resumes a running master whose writes are paused because it is cut off from the other nodes.
  sync-loop     a replica was stopped for repeated full syncs. This retries now.
  await-newest  a node that may have newer data is down. This continues from the copy on this node, also if its server
                is running as a replica, and discards the newer writes. redfleet status names the node to run it on.
                It also continues a synchronous group whose copies are all outdated.
  no-data       no node has the group's files. This starts the group empty or, in a cluster, each shard that has lost
                them. Run it on one node. It needs Consul and a coordinator.`,
		Example: `  redfleet fence redis-sessions-6379
  journalctl -u redfleet-redis@sessions-6379     # the decision at the last start
  redfleet fence redis-sessions-6379 --force no-majority`,
		Args: cmdutil.ExactArgs("INSTANCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			config = cmdutil.AgentFile(cmd, config)
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			o := boot.Options{
				Config: cfg, Instance: fleet.InstanceID(args[0]), Wait: wait,
				OnHeld: func(h boot.Held) { fmt.Fprintln(cmd.ErrOrStderr(), h.Error()) },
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
	param.DurationVar(cmd.Flags(), &wait, "wait", 20*time.Second, "how long to retry while the start is blocked")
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
	cmd.Flags().StringVar(&f.rule, "force", "", "start the instance once even though `RULE` blocks it: "+strings.Join(converge.Overridable(), ", "))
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
	action, done := "Start", "started"
	switch {
	case override.Paused:
		action, done = "Resume", "resumed"
	case override.Running:
		action, done = "Promote", "promoted"
	}
	if !f.yes && !cmdutil.Confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), fmt.Sprintf("%s %s on %s?", action, o.Instance, o.Config.Node)) {
		return admin.WithCode(admin.ExitPending, fmt.Errorf("nothing was %s; --yes %ss it without a prompt", done, strings.ToLower(action)))
	}
	if client != nil {
		f.record(cmd.Context(), client, o, override)
	}
	if err := override.Apply(cmd.Context()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s was %s\n", o.Instance, done)
	return err
}

// forcedPlan describes the start, and what it can cost.
func forcedPlan(o boot.Override, rule string) string {
	switch {
	case rule == fence.RuleNoData:
		return fmt.Sprintf("group %s starts without its missing data, so all keys in those files are lost\n"+
			"warning: if a volume is only unmounted, mount it instead; the group then starts with its data", o.Instance.Group)
	case o.Paused:
		return fmt.Sprintf("%s accepts writes from direct clients, although the other nodes do not confirm it as master\n"+
			"warning: if they have promoted another master, these writes are lost when they reconnect", o.Instance.ID)
	case o.Discards != "":
		return fmt.Sprintf("%s becomes the master\nwarning: this discards %s", o.Instance.ID, o.Discards)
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
	client, err := f.conn.Session().OpenConsul()
	if err != nil {
		return nil, err
	}
	holder, err := rbac.Of(ctx, client, name)
	if err == nil && holder.Fleet.Covers(rbac.Admin) {
		return client, nil
	}
	switch {
	case errors.Is(err, consul.ErrUnavailable):
		f.conn.Progress(fmt.Sprintf("warning: your role is not checked, and redfleet audit will not list this override: %v", err))
		return nil, nil //nolint:nilnil // see above
	case err != nil:
		return nil, err
	}
	return nil, admin.MissingRole(holder, name, rbac.Command{Name: "fence", Needs: rbac.Admin}, "", nil)
}

// record writes an event, and with it the audit entry. A failure does not prevent the start.
func (f *forcedStart) record(ctx context.Context, client *consul.Client, o boot.Options, override boot.Override) {
	group := override.Instance.Group
	f.conn.Session().AuditGroup(group)
	event, err := records.Encode(fleet.Event{At: time.Now(), Who: cmdutil.Username(), Group: group, Node: o.Config.Node,
		What: fmt.Sprintf("the rule %s was overridden for %s on %s", f.rule, o.Instance, o.Config.Node), Why: override.Start.Reason,
		Severity: fleet.SeverityWarning})
	if err == nil {
		_, err = client.Txn(ctx, consul.Set(fleet.KeysOf(o.Config.Fleet).Event(ulid.Make().String()), event))
	}
	if err != nil {
		f.conn.Progress(fmt.Sprintf("warning: redfleet audit will not list this override: %v", err))
	}
}

func newYield() *cobra.Command {
	var config string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "yield [INSTANCE…]",
		Short: "Wait for the switchover of a master that is being stopped",
		Long: `Waits until the named Redis instances, or by default all on this node, are no longer masters. A server's systemd unit
runs this before stopping it (ExecStop). The agent reports that the unit is stopping, and the coordinator performs a
switchover, as redfleet failover does. The server accepts writes until then.

Exit codes: 0 the server is not a master, 4 it is still master when --wait expires, or has no replica, and 1 an error
occurred on this node. The server is stopped in all cases.`,
		Example: `  systemctl restart redfleet-redis@sessions-6379     # performs a switchover first
  journalctl -u redfleet-redis@sessions-6379         # shows the new master`,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			ids := make([]fleet.InstanceID, len(args))
			for i, name := range args {
				ids[i] = fleet.InstanceID(name)
			}
			if len(ids) == 0 {
				if ids, err = boot.Servers(cfg); err != nil {
					return err
				}
			}
			return yield(cmd.Context(), cmd.ErrOrStderr(), cfg, ids, wait)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/agent.toml")
	// The default allows for losing the leader: a successor takes over within twice the lease TTL
	// (15 s by default) and then moves the master.
	param.DurationVar(cmd.Flags(), &wait, "wait", 45*time.Second, "how long to wait for another master")
	return cmd
}

// yield waits concurrently until none of the instances is master.
func yield(ctx context.Context, progress io.Writer, cfg specfile.AgentConfig, ids []fleet.InstanceID, wait time.Duration) error {
	results, errs := make([]string, len(ids)), make([]error, len(ids))
	stops := os.Getenv("MAINPID") != "" // set by systemd in the ExecStop of a running server
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() {
			results[i], errs[i] = boot.Yield(ctx, boot.Options{Config: cfg, Instance: id, Wait: wait, Stops: stops})
		})
	}
	all.Wait()
	for i, id := range ids {
		if errs[i] == nil {
			fmt.Fprintf(progress, "%s: %s\n", id, results[i])
		} else {
			errs[i] = fmt.Errorf("%s: %w", id, errs[i])
		}
	}
	err := errors.Join(errs...)
	if errors.Is(err, boot.ErrNotYielded) {
		return admin.WithCode(admin.ExitHalted, err)
	}
	return err
}

// Exit codes for ExecCondition=. With 1, systemd skips the unit without failing it; with 255, the
// unit fails and is retried.
const (
	exitSkipUnit = 1
	exitTryAgain = 255
)

func newTakeover() *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:    "takeover INSTANCE",
		Hidden: true,
		Short:  "Move a stopped adopted instance to redfleet's own unit",
		Long: `Moves a stopped adopted instance to redfleet's own directory and unit, and starts that unit. The original unit runs
this command instead of starting the instance (ExecCondition). It uses only the agent's files on disk, and needs
neither Consul nor a running agent.

Exit codes, as systemd interprets them: 1 redfleet manages the instance, and the old unit is skipped · 255 an error
occurred on this node; nothing is started, and systemd retries.`,
		Example: `  redfleet takeover redis-sessions-6379
  journalctl -u redis-server     # output from the last start`,
		Args: cmdutil.ExactArgs("INSTANCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := takeOver(cmd.Context(), config, fleet.InstanceID(args[0])); err != nil {
				return admin.WithCode(exitTryAgain, err)
			}
			return admin.WithCode(exitSkipUnit, nil)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/agent.toml")
	return cmd
}

func takeOver(ctx context.Context, config string, id fleet.InstanceID) error {
	cfg, err := specfile.ReadAgent(config)
	if err != nil {
		return err
	}
	if config, err = filepath.Abs(config); err != nil {
		return err
	}
	units := systemd.New(systemd.Options{User: cfg.User, Config: config, Log: logrus.StandardLogger()})
	defer func() { _ = units.Close() }()
	return boot.TakeOver(ctx, boot.Options{Config: cfg, Instance: id}, units)
}
