package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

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
	cmd.Flags().DurationVar(&wait, "wait", 45*time.Second, "how long to wait for another master")
	return cmd
}

// yield waits concurrently until none of the instances is master.
func yield(ctx context.Context, progress io.Writer, cfg specfile.AgentConfig, ids []fleet.InstanceID, wait time.Duration) error {
	results, errs := make([]string, len(ids)), make([]error, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() { results[i], errs[i] = boot.Yield(ctx, boot.Options{Config: cfg, Instance: id, Wait: wait}) })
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
