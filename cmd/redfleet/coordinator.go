package main

import (
	"cmp"
	"context"
	"os"
	"sync"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/metrics"
	"github.com/redfleet/redfleet/coordinator/notify"
	"github.com/redfleet/redfleet/coordinator/page"
	"github.com/redfleet/redfleet/coordinator/picture"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newCoordinator() *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "coordinator --config FILE",
		Short: "Run a coordinator",
		Long: `Runs a coordinator in the foreground. You can run any number of them: the leader holds a lease in Consul, and another
takes over if it fails. Every coordinator serves the web UI, the API and the fleet's metrics.`,
		Example: `  redfleet coordinator --config /etc/redfleet/coordinator.toml`,
		Args:    args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := specfile.ReadCoordinator(config, os.Getenv("CREDENTIALS_DIRECTORY"))
			if err != nil {
				return err
			}
			// Without a systemd cache directory, as in a lab, spool under the working directory.
			cfg.Backup.SpoolDir = cmp.Or(cfg.Backup.SpoolDir, os.Getenv("CACHE_DIRECTORY"), "spool")
			log, err := newLog(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "coordinator", cfg.Name)
			if err != nil {
				return err
			}
			defer ignoreHangup(log)()
			stop, err := besideCoordinator(cmd, cfg, log)
			if err != nil {
				return err
			}
			defer stop()
			return coordinator.Run(cmd.Context(), coordinator.Options{Config: cfg, Log: log, Journaled: notify.Journaled(cfg)})
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/coordinator.toml")
	return cmd
}

// besideCoordinator starts the web UI, API, metrics, audit log and notifications, which run on
// every coordinator. They use separate Consul connections and never block the leader's loop.
func besideCoordinator(cmd *cobra.Command, cfg specfile.CoordinatorConfig, log logrus.FieldLogger) (stop func(), _ error) {
	client, err := consul.New(cfg.Consul.Options())
	if err != nil {
		return nil, err
	}
	secure, err := httpsOf(cmd.Context(), cfg, client)
	if err != nil {
		client.Close()
		return nil, err
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	var running sync.WaitGroup
	pictures := picture.Follow(client, cfg.Fleet)
	running.Go(func() { pictures.Run(ctx) })
	running.Go(func() { audit.Keep(ctx, client, fleet.KeysOf(cfg.Fleet), log) })
	var notified notify.Counts
	running.Go(func() {
		if err := notify.Run(ctx, notify.Options{Config: cfg, Log: log, Journal: notify.Journaled(cfg), Counts: &notified}); err != nil {
			log.WithError(err).Error("notifications are not being sent")
		}
	})
	if cfg.HTTP != specfile.Off {
		server := api.New(api.Options{Fleet: cfg.Fleet, Coordinator: cfg.Name, Version: thisBuild().Version, Client: client, Pictures: pictures, Page: page.Handler(), Log: log, TLS: secure,
			Verbs: offered(cmd.Root()), Run: apiCall{keyFile: cfg.KeyFile, witness: cfg.Name, own: client}.run})
		running.Go(func() { server.Serve(ctx, cfg.HTTP) })
	}
	if cfg.Metrics != specfile.Off {
		running.Go(func() {
			api.ServeMetrics(ctx, cfg.Metrics, metrics.Handler(cfg.Fleet, cfg.Name, pictures.Now, notified.Tell), secure, log)
		})
	}
	return func() { cancel(); running.Wait(); client.Close() }, nil
}
