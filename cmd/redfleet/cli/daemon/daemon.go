// Package daemon defines the commands that systemd runs: the agent, coordinator and proxy, and the hooks of the Redis
// units.
//
// It is not a supported Go API.
package daemon

import (
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/sys/gotune"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newAgent(app), newCoordinator(app), newProxy(app), newFence(), newYield(), newTakeover(), newDevConsul()}
}

func newAgent(app *cmdutil.App) *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "agent --config FILE",
		Short: "Run the agent on this node",
		Long: `Runs the agent in the foreground. It registers the node, watches its goal in Consul, starts and monitors the
instances, and reports their state. The instances keep running when the agent stops.`,
		Example: `  redfleet agent --config /etc/redfleet/agent.toml`,
		Args:    cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			cfg.KeyFile = specfile.Handed(os.Getenv("CREDENTIALS_DIRECTORY"), cfg.KeyFile)
			log, err := newLogger(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "agent", cfg.Node)
			if err != nil {
				return err
			}
			defer ignoreHangup(log)()
			if err := gotune.Apply(); err != nil {
				log.WithError(err).Debug("cannot set the timer slack; the agent will use slightly more CPU time")
			}
			return agent.Run(cmd.Context(), agent.Options{Config: cfg, ConfigFile: config, Log: log, Version: app.Version})
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/agent.toml")
	return cmd
}

func newDevConsul() *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:    "devconsul",
		Short:  "Run the lab's stand-in for Consul",
		Hidden: true,
		Long: `Runs an in-memory stand-in for the part of Consul's HTTP API that redfleet uses. It is for the lab
and for tests: it loses all data when it exits, and does not check tokens.`,
		Example: `  redfleet devconsul --listen 127.0.0.10:8500`,
		Args:    cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return devconsul.Serve(cmd.Context(), listen)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.10:8500", "the `ADDRESS` to listen on, host:port")
	return cmd
}

// newLogger returns a daemon's logger. w is stderr, which systemd or the lab's supervisor collects.
// level and format are validated with the configuration.
func newLogger(w io.Writer, level, format, component, name string) (logrus.FieldLogger, error) {
	log := logrus.New()
	log.SetOutput(w)
	parsed, err := logrus.ParseLevel(level)
	if err != nil {
		return nil, err
	}
	log.SetLevel(parsed)
	if format == "json" {
		log.SetFormatter(&logrus.JSONFormatter{TimestampFormat: time.RFC3339Nano})
	} else {
		log.SetFormatter(&logrus.TextFormatter{DisableColors: true, FullTimestamp: true, TimestampFormat: "2006-01-02T15:04:05.000Z07:00"})
	}
	return log.WithField(component, name), nil
}

// notifyHangup delivers SIGHUP to c alone. A command exits on that signal, but a daemon must not: log rotation and
// configuration tools send it to request a reload.
func notifyHangup(c chan<- os.Signal) {
	signal.Ignore(syscall.SIGHUP) // cancels the subscription of main
	signal.Notify(c, syscall.SIGHUP)
}

// ignoreHangup logs and ignores SIGHUP in a daemon that cannot reload, until stop is called.
func ignoreHangup(log logrus.FieldLogger) (stop func()) {
	signals := make(chan os.Signal, 1)
	notifyHangup(signals)
	go func() {
		for range signals {
			log.Info("SIGHUP ignored; restart the daemon to apply changed settings")
		}
	}()
	return func() { signal.Stop(signals); close(signals) }
}
