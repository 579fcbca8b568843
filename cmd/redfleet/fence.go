package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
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
		Args: args("INSTANCE"),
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
				force.conn.config = config
				return heldExit(audited(func(cmd *cobra.Command, _ []string) error { return force.run(cmd, o) })(cmd, args))
			}
			start, err := boot.Fence(cmd.Context(), o)
			if err == nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s %s\n", o.Instance, start)
			}
			return heldExit(err)
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/agent.toml")
	cmd.Flags().DurationVar(&wait, "wait", 20*time.Second, "how long to retry while the start is blocked")
	force.flags(cmd)
	return cmd
}

// heldExit maps the error of a held instance to exitHalted.
func heldExit(err error) error {
	var held *boot.Held
	if errors.As(err, &held) {
		return &exitError{exitHalted, fmt.Errorf("%w; nothing was started", err)}
	}
	return err
}
