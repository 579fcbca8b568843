package daemon

import (
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"
	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/agent/container"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/proxy"
)

// runCommand holds the flags of run.
type runCommand struct {
	app     *cmdutil.App
	config  string
	install string
	store   string
	spec    string
	route   string
	wait    time.Duration
}

func newRun(app *cmdutil.App) *cobra.Command {
	r := &runCommand{app: app}
	cmd := &cobra.Command{
		Use:   "run [agent|proxy|coordinator]",
		Short: "Run a daemon as a container's main process",
		Long: `Runs a daemon, by default the agent, as the main process of a container, and logs to stdout. Each key of the
daemon's settings file has an environment variable: REDFLEET_NODE sets node, and REDFLEET_CONSUL_ADDRESS sets address
under [consul]. Lists are comma-separated. The variables override --config.

The agent is restarted if it exits, which does not affect Redis. On SIGTERM, a master is switched over first. Then the
servers, the sentinels and the agent stop.

With --store, the coordinator replaces Consul. It listens on REDFLEET_CONSUL_ADDRESS without authentication, so keep
that port private. For a new store, it also creates the fleet key if that is missing.`,
		Example: `  REDFLEET_FLEET=shop REDFLEET_NODE=n1 REDFLEET_ADDRESS=10.0.0.11 REDFLEET_DATA_DIR=/data/redfleet redfleet run
  redfleet run coordinator --store /data/store --spec /etc/redfleet/fleet.toml
  redfleet run --install /redfleet     # in an init container`,
		ValidArgs: []string{"agent", "proxy", "coordinator"},
		RunE:      r.run,
	}
	cmdutil.ConfigFlag(cmd, &r.config, "")
	cmd.Flags().StringVar(&r.install, "install", "", "copy this binary and public CA certificates to `DIR`, and exit")
	cmd.Flags().StringVar(&r.store, "store", "", "coordinator: keep the fleet's state in `FILE` instead of Consul")
	cmd.Flags().StringVar(&r.spec, "spec", "", "coordinator: apply the spec in `FILE` at each start, without a prompt")
	cmd.Flags().StringVar(&r.route, "route", "", "proxy: `FILE` named after a group, with a copy of its route record, for starting without Consul")
	// The default leaves half of a pod's default grace period for saving the data.
	param.DurationVar(cmd.Flags(), &r.wait, "wait", 15*time.Second, "how long a stopping master waits for its switchover")
	return cmd
}

func (r *runCommand) run(cmd *cobra.Command, args []string) error {
	if err := checkPod(os.Getenv); err != nil {
		return err
	}
	switch {
	case len(args) > 1, len(args) == 1 && r.install != "":
		return admin.Usagef("too many arguments; see: redfleet run --help")
	case len(args) == 1 && args[0] == "coordinator":
		return r.coordinator(cmd)
	case r.store != "" || r.spec != "":
		return admin.Usagef("--store and --spec apply only to redfleet run coordinator")
	case r.route != "" && (len(args) == 0 || args[0] != "proxy"):
		return admin.Usagef("--route applies only to redfleet run proxy")
	case r.install != "":
		if left := awaitPeers(cmd.Context(), strings.Fields(os.Getenv("POD_PEERS")), peerTimeout); len(left) > 0 {
			cmd.PrintErrf("cannot reach %s; continuing. If they are running, check the NetworkPolicies\n", strings.Join(left, ", "))
		}
		return install(r.install)
	case len(args) == 0, args[0] == "agent":
		return r.agent(cmd)
	case args[0] == "proxy":
		return r.proxy(cmd)
	}
	return admin.Usagef("unknown daemon %q; see: redfleet run --help", args[0])
}

// install copies the running binary to dir. It replaces an earlier copy atomically, since that may be running.
func install(dir string) error {
	binary, err := os.ReadFile("/proc/self/exe")
	if err == nil {
		err = renameio.WriteFile(filepath.Join(dir, "redfleet"), binary, 0o755, renameio.WithTempDir(dir),
			renameio.IgnoreUmask())
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "ca-certificates.crt"), publicCAs(), 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot install redfleet in %s: %w", dir, err)
	}
	return nil
}

// publicCAs returns Mozilla's unconstrained root certificates. An engine's image may have none, and backups need them.
func publicCAs() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func (r *runCommand) agent(cmd *cobra.Command) error {
	cfg, err := readSettings(r.config, cmd.ErrOrStderr(), specfile.Source.Agent)
	if err != nil {
		return err
	}
	// The agent checks these too, but restarting it would not help.
	if _, err := keystore.Node(cmd.Context(), cfg.KeyFile, cfg.Node); err != nil {
		return fmt.Errorf("REDFLEET_KEY_FILE: %w", err)
	}
	if err := preflight.CheckNames(cfg.PreflightIgnore); err != nil {
		return fmt.Errorf("REDFLEET_PREFLIGHT_IGNORE: %w", err)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := newLogger(cmd.OutOrStdout(), cfg.LogLevel, cfg.LogFormat, "container", cfg.Node)
	if err != nil {
		return err
	}
	defer ignoreHangup(log)()
	return container.Run(cmd.Context(), container.Options{Config: cfg, Program: program, Wait: r.wait, Log: log})
}

func (r *runCommand) proxy(cmd *cobra.Command) error {
	cfg, err := readSettings(r.config, cmd.ErrOrStderr(), func(s specfile.Source) (specfile.ProxyConfig, error) {
		return s.Proxy("")
	})
	if err != nil {
		return err
	}
	log, err := newLogger(cmd.OutOrStdout(), cfg.LogLevel, cfg.LogFormat, "proxy", cfg.Name)
	if err != nil {
		return err
	}
	defer ignoreHangup(log)()
	handover, err := proxy.Run(cmd.Context(),
		proxy.Options{Config: cfg, Version: r.app.Version, Log: log, RouteFile: r.route, TLS: &proxy.TLSHandover{}})
	if handover != nil {
		_ = handover.Close() // no process follows in this container
	}
	return err
}
