package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/gotune"
)

func newAgent() *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "agent --config FILE",
		Short: "Run the agent on this node",
		Long: `Runs the agent in the foreground. It registers the node, watches its goal in Consul, starts and monitors the
instances, and reports their state. The instances keep running when the agent stops.`,
		Example: `  redfleet agent --config /etc/redfleet/agent.toml`,
		Args:    args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			cfg.KeyFile = specfile.Handed(os.Getenv("CREDENTIALS_DIRECTORY"), cfg.KeyFile)
			log, err := newLog(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "agent", cfg.Node)
			if err != nil {
				return err
			}
			defer ignoreHangup(log)()
			if err := gotune.Apply(); err != nil {
				log.WithError(err).Debug("cannot set the timer slack; the agent will use slightly more CPU time")
			}
			return agent.Run(cmd.Context(), agent.Options{Config: cfg, ConfigFile: config, Log: log, Version: thisBuild().Version})
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/agent.toml")
	return cmd
}

// configFlag adds --config, a daemon's only flag.
func configFlag(cmd *cobra.Command, config *string, standard string) {
	cmd.Flags().StringVar(config, "config", standard, "settings `FILE` of the daemon")
	_ = cmd.MarkFlagFilename("config", "toml") // fails only for an undefined flag
}
