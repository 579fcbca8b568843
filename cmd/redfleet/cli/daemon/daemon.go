// Package daemon defines the commands that systemd runs: the agent, coordinator and proxy, and the hooks of the Redis
// units. It also defines run, their counterpart in a container.
package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/container"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/metrics"
	"github.com/redfleet/redfleet/coordinator/notify"
	"github.com/redfleet/redfleet/coordinator/page"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/gotune"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newAgent(app), newCoordinator(app), newProxy(app), newRun(app), newFence(), newYield(),
		newTerminate(), newTakeover(), newDevConsul(), newServeUI(app)}
}

func newAgent(app *cmdutil.App) *cobra.Command {
	var config string
	var supervised bool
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
			cfg.KeyFile = specfile.CredentialPath(os.Getenv("CREDENTIALS_DIRECTORY"), cfg.KeyFile)
			log, err := newLogger(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "agent", cfg.Node)
			if err != nil {
				return err
			}
			defer ignoreHangup(log)()
			if err := gotune.Apply(); err != nil {
				log.WithError(err).Debug("cannot set the timer slack; the agent will use slightly more CPU time")
			}
			o := agent.Options{Config: cfg, ConfigFile: config, Log: log, Version: app.Version}
			if supervised {
				o.Stopping = container.Stopping(cmd.InOrStdin())
			}
			return agent.Run(cmd.Context(), o)
		},
	}
	cmd.Flags().BoolVar(&supervised, "supervised", false, "run under redfleet run, which closes stdin when it stops")
	_ = cmd.Flags().MarkHidden("supervised") // fails only for an undefined flag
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
			log, err := newLogger(cmd.ErrOrStderr(), cfg.LogLevel, cfg.LogFormat, "coordinator", cfg.Name)
			if err != nil {
				return err
			}
			return runCoordinator(cmd.Context(), app, cfg, log)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/coordinator.toml")
	return cmd
}

func runCoordinator(ctx context.Context, app *cmdutil.App, cfg specfile.CoordinatorConfig, log logrus.FieldLogger) error {
	// Without a systemd cache directory, as in a lab, spool under the working directory.
	cfg.Backup.SpoolDir = cmp.Or(cfg.Backup.SpoolDir, os.Getenv("CACHE_DIRECTORY"), "spool")
	defer ignoreHangup(log)()
	services, err := StartServices(ctx, app, cfg, log)
	if err != nil {
		return err
	}
	defer services.Stop()
	client, err := consul.New(cfg.Consul.Options())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var announcing sync.WaitGroup
	announcing.Go(func() { snapshot.Announce(ctx, client, cfg.Fleet, cfg.Name) })
	defer func() { cancel(); announcing.Wait(); client.Close() }()
	return coordinator.Run(ctx, coordinator.Options{Config: cfg, Log: log, Journaled: notify.Journaled(cfg),
		Wake: agent.Wake, EnginePaths: cmdutil.EnginePaths(), ConsulHealth: services.snapshots.ConsulHealth})
}

// Services are the running parts of a coordinator, other than its leader's loop.
type Services struct {
	// Stop ends them, and waits until they have.
	Stop      func()
	snapshots *snapshot.Follower
}

// StartServices starts the web UI, API, metrics, audit log and notifications, which run on
// every coordinator. They use separate Consul connections and never block the leader's loop.
func StartServices(ctx context.Context, app *cmdutil.App, cfg specfile.CoordinatorConfig, log logrus.FieldLogger) (*Services, error) {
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
	snapshots := snapshot.Follow(client, cfg.Fleet)
	running.Go(func() { snapshots.Run(ctx) })
	running.Go(func() { audit.Maintain(ctx, client, fleet.KeysOf(cfg.Fleet), log) })
	var notified notify.Counts
	running.Go(func() {
		if err := notify.Run(ctx, notify.Options{Config: cfg, Log: log, Journal: notify.Journaled(cfg), Counts: &notified}); err != nil {
			log.WithError(err).Error("notifications are not being sent")
		}
	})
	if cfg.HTTP != specfile.Off {
		commands := app.APICommands(cmdutil.Coordinator{Name: cfg.Name, KeyFile: cfg.KeyFile, Consul: client})
		server := api.New(api.Options{Fleet: cfg.Fleet, Coordinator: cfg.Name, Version: app.Version, Client: client,
			Snapshots: snapshots, Page: page.Handler(), Log: log, TLS: secure,
			Key:      func(ctx context.Context) (secret.Key, error) { return keystore.Fleet(ctx, cfg.KeyFile) },
			Commands: append(commands, backupListEndpoint(cfg, snapshots))})
		running.Go(func() { server.Serve(ctx, cfg.HTTP) })
	}
	if cfg.Metrics != specfile.Off {
		running.Go(func() {
			api.ServeMetrics(ctx, cfg.Metrics, metrics.Handler(cfg.Fleet, cfg.Name, snapshots.Now, notified.Export), secure, log)
		})
	}
	return &Services{Stop: func() { cancel(); running.Wait(); client.Close() }, snapshots: snapshots}, nil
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
		record, err := security.ReadAuthority(ctx, client, cfg.Fleet)
		if err != nil {
			return nil, err
		}
		return pki.DecryptAuthority(key, record)
	}, names...), nil
}
