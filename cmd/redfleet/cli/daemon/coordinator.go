package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"os"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/metrics"
	"github.com/redfleet/redfleet/coordinator/notify"
	"github.com/redfleet/redfleet/coordinator/page"
	"github.com/redfleet/redfleet/coordinator/picture"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

func newCoordinator(app *cmdutil.App) *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "coordinator --config FILE",
		Short: "Run a coordinator",
		Long: `Runs a coordinator in the foreground. You can run any number of them: the leader holds a lease in Consul, and another
takes over if it fails. Every coordinator serves the web UI, the API and the fleet's metrics.`,
		Example: `  redfleet coordinator --config /etc/redfleet/coordinator.toml`,
		Args:    cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := specfile.ReadCoordinator(config, os.Getenv("CREDENTIALS_DIRECTORY"))
			if err != nil {
				return err
			}
			// Without a systemd cache directory, as in a lab, spool under the working directory.
			cfg.Backup.SpoolDir = cmp.Or(cfg.Backup.SpoolDir, os.Getenv("CACHE_DIRECTORY"), "spool")
			log, err := newLogger(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "coordinator", cfg.Name)
			if err != nil {
				return err
			}
			defer ignoreHangup(log)()
			stop, err := StartServices(cmd.Context(), app, cfg, log)
			if err != nil {
				return err
			}
			defer stop()
			return coordinator.Run(cmd.Context(), coordinator.Options{Config: cfg, Log: log, Journaled: notify.Journaled(cfg)})
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/coordinator.toml")
	return cmd
}

// StartServices starts the web UI, API, metrics, audit log and notifications, which run on
// every coordinator. They use separate Consul connections and never block the leader's loop.
func StartServices(ctx context.Context, app *cmdutil.App, cfg specfile.CoordinatorConfig, log logrus.FieldLogger) (stop func(), _ error) {
	client, err := consul.New(cfg.Consul.Options())
	if err != nil {
		return nil, err
	}
	secure, err := httpsConfig(ctx, cfg, client)
	if err != nil {
		client.Close()
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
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
		server := api.New(api.Options{Fleet: cfg.Fleet, Coordinator: cfg.Name, Version: app.Version, Client: client,
			Pictures: pictures, Page: page.Handler(), Log: log, TLS: secure,
			Verbs: app.Verbs(cmdutil.Coordinator{Name: cfg.Name, KeyFile: cfg.KeyFile, Consul: client})})
		running.Go(func() { server.Serve(ctx, cfg.HTTP) })
	}
	if cfg.Metrics != specfile.Off {
		running.Go(func() {
			api.ServeMetrics(ctx, cfg.Metrics, metrics.Handler(cfg.Fleet, cfg.Name, pictures.Now, notified.Tell), secure, log)
		})
	}
	return func() { cancel(); running.Wait(); client.Close() }, nil
}

// authorityTimeout is how long a handshake waits for Consul.
const authorityTimeout = 2 * time.Second

// httpsConfig returns the TLS configuration for a coordinator's ports, or nil if HTTPS is off.
func httpsConfig(ctx context.Context, cfg specfile.CoordinatorConfig, client *consul.Client) (*tls.Config, error) {
	if !cfg.HTTPS {
		return nil, nil
	}
	key, err := keystore.Fleet(ctx, cfg.KeyFile)
	if err != nil {
		return nil, err
	}
	names := append([]string{"localhost"}, cfg.HTTPSNames...)
	return pki.WebConfig(func(ctx context.Context) (pki.Signer, error) {
		ctx, cancel := context.WithTimeout(ctx, authorityTimeout)
		defer cancel()
		record, err := admin.ReadAuthority(ctx, client, cfg.Fleet)
		if err != nil {
			return nil, err
		}
		return pki.OpenAuthority(key, record)
	}, names...), nil
}
