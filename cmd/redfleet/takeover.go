package main

import (
	"context"
	"path/filepath"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// Exit codes for ExecCondition=. With 1, systemd skips the unit without failing it; with 255, the
// unit fails and is retried.
const (
	exitGivesWay = 1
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
		Args: args("INSTANCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := takeOver(cmd.Context(), config, fleet.InstanceID(args[0])); err != nil {
				return &exitError{exitTryAgain, err}
			}
			return &exitError{code: exitGivesWay}
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/agent.toml")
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
