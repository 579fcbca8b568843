package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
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
	configFlag(cmd, &config, "/etc/redfleet/agent.toml")
	// The default allows for losing the leader: a successor takes over within twice the lease TTL
	// (15 s by default) and then moves the master.
	cmd.Flags().DurationVar(&wait, "wait", 45*time.Second, "how long to wait for another master")
	return cmd
}

// yield waits concurrently until none of the instances is master.
func yield(ctx context.Context, progress io.Writer, cfg specfile.AgentConfig, ids []fleet.InstanceID, wait time.Duration) error {
	said, errs := make([]string, len(ids)), make([]error, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() { said[i], errs[i] = boot.Yield(ctx, boot.Options{Config: cfg, Instance: id, Wait: wait}) })
	}
	all.Wait()
	for i, id := range ids {
		if errs[i] == nil {
			fmt.Fprintf(progress, "%s: %s\n", id, said[i])
		} else {
			errs[i] = fmt.Errorf("%s: %w", id, errs[i])
		}
	}
	err := errors.Join(errs...)
	if errors.Is(err, boot.ErrNotYielded) {
		return &exitError{exitHalted, err}
	}
	return err
}
