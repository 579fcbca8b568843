package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/security"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/proxy"
	"github.com/redfleet/redfleet/systemd"
)

func newProxy(app *cmdutil.App) *cobra.Command {
	var config string
	var check, ready, upgrade bool
	cmd := &cobra.Command{
		Use:   "proxy --config FILE",
		Short: "Run a proxy: one address that always routes to a group's master",
		Long: `Runs a proxy in the foreground. For each group, one port routes to the master and another reads from replicas.
Commands wait in the proxy during a switchover or failover. The proxy needs Consul only to discover new groups, and a
key (redfleet key proxy) only for groups with named users or TLS.

On SIGHUP or SIGUSR2 (systemctl reload), it restarts in place and reloads its configuration. Connections stay open, but
TLS connections are closed if the binary was replaced.
On SIGTERM, it first redirects clients that support maintenance notifications to another proxy.`,
		Example: `  redfleet proxy --config /etc/redfleet/proxy.toml
  redfleet proxy --check && systemctl reload redfleet-proxy
  redfleet proxy --ready`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if upgrade {
				return upgradeProxySettings(cmd, config)
			}
			cfg, err := specfile.ReadProxy(config, os.Getenv("CREDENTIALS_DIRECTORY"))
			switch {
			case err != nil:
				return err
			case ready:
				return checkProxyReady(cmd.Context(), cfg)
			case check:
				return proxy.Check(cfg)
			}
			return runProxy(cmd, app, config, cfg)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/proxy.toml")
	cmd.Flags().BoolVar(&check, "check", false, "validate the configuration file and exit")
	cmd.Flags().BoolVar(&ready, "ready", false, "check whether the running proxy is ready for clients; exit code 3 if it is not")
	cmd.Flags().BoolVar(&upgrade, "upgrade-settings", false, "write out the defaults that an upgrade has changed; the package runs this")
	cmd.AddCommand(security.ProxyPolicy(), newProxyForget(app))
	return cmd
}

func upgradeProxySettings(cmd *cobra.Command, path string) error {
	changed, err := proxy.UpgradeSettings(path)
	if changed && err == nil {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "added tls = \"both\" to %s, so that the proxy's plaintext clients keep working\n", path)
	}
	return err
}

// inheritedVariable holds the file descriptor that a proxy passes across exec.
const inheritedVariable = "REDFLEET_PROXY_INHERITED"

// runProxy serves until the proxy is stopped or replaced by its new binary. A reload with the same binary stays in this
// process if that keeps TLS connections open.
func runProxy(cmd *cobra.Command, app *cmdutil.App, path string, cfg specfile.ProxyConfig) error {
	ctx := cmd.Context()
	program, err := os.Executable()
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	notifyHangup(signals)
	defer func() { signal.Stop(signals); close(signals) }()
	o := proxy.Options{Config: cfg, Version: app.Version, Inherited: systemd.Kept(), TLS: &proxy.TLSHandover{}}
	if fd, err := strconv.Atoi(os.Getenv(inheritedVariable)); err == nil {
		o.Inherited, _ = os.NewFile(uintptr(fd), "inherited"), os.Unsetenv(inheritedVariable)
	}
	for {
		if o.Log, err = newLogger(cmd.ErrOrStderr(), o.Config.LogLevel, o.Config.LogFormat, "proxy", o.Config.Name); err != nil {
			return err
		}
		o.Replace = awaitReload(ctx, signals, program, o.TLS, o.Log)
		if o.Inherited, err = proxy.Run(ctx, o); err != nil {
			return err
		}
		if !o.TLS.Pending() {
			break
		}
		if cfg, err := specfile.ReadProxy(path, os.Getenv("CREDENTIALS_DIRECTORY")); err == nil {
			o.Config = cfg
		} else {
			o.Log.WithError(err).Error("the settings changed during the reload; the proxy keeps the previous ones")
		}
	}
	if ctx.Err() == nil {
		err = reexec(program, o.Inherited)
	}
	return errors.Join(err, systemd.Keep(o.Inherited))
}

// awaitReload returns a channel that is closed at the first signal after which the proxy could start again.
func awaitReload(ctx context.Context, signals <-chan os.Signal, program string, tls *proxy.TLSHandover, log logrus.FieldLogger) <-chan struct{} {
	replace := make(chan struct{})
	go func() {
		for range signals {
			printed, err := exec.CommandContext(ctx, program, append(os.Args[1:], "--check")...).CombinedOutput()
			if err == nil {
				running, _ := os.Stat("/proc/self/exe")
				installed, _ := os.Stat(program)
				tls.Enabled = os.SameFile(running, installed) // false if either is nil
				close(replace)
				return
			}
			log.WithError(err).Errorf("the reload is skipped, because the proxy would not start again: %s", bytes.TrimSpace(printed))
		}
	}()
	return replace
}

// reexec executes program in this process, passing on inherited. It returns only on failure.
func reexec(program string, inherited *os.File) error {
	fd, err := syscall.Dup(int(inherited.Fd())) // the duplicate survives exec
	if err == nil {
		signal.Ignore(syscall.SIGUSR2, syscall.SIGHUP) // must not kill the new binary before it installs handlers
		err = syscall.Exec(program, os.Args, append(os.Environ(), inheritedVariable+"="+strconv.Itoa(fd)))
	}
	return fmt.Errorf("re-executing %s: %w", program, err)
}

func checkProxyReady(ctx context.Context, cfg specfile.ProxyConfig) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, proxy.ReadyURL(cfg), nil)
	if err != nil {
		return err
	}
	answer, err := new(http.Transport).RoundTrip(request) // bypass HTTP_PROXY
	if err != nil {
		return admin.WithCode(admin.ExitCheckFailed, fmt.Errorf("cannot reach the proxy at %s: %w", cfg.HTTP, err))
	}
	defer answer.Body.Close()
	if why, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<10)); answer.StatusCode != http.StatusOK {
		return admin.WithCode(admin.ExitCheckFailed, fmt.Errorf("the proxy is not ready: %s", bytes.TrimSpace(why)))
	}
	return nil
}

func newProxyForget(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, spec.ProxyForget, printForgotten, cmdutil.Options{TextInAPI: true}, &cobra.Command{
		Use:   "forget NAME",
		Short: "Remove a decommissioned proxy from status and verify",
		Long: `A stopped or offline proxy appears in status and verify until you forget it. This command deletes its report from Consul
and changes nothing on its host, so the proxy reappears if it is started again. A running proxy cannot be forgotten.

Exit codes: 0 removed, or not found · 1 refused · 5 the proxy has just reported · 6 cannot reach Consul.`,
		Example:           `  redfleet proxy forget app1`,
		ValidArgsFunction: cobra.NoFileCompletions,
	})
}

func printForgotten(t *cmdutil.Terminal, r *spec.ForgottenProxy) error {
	if r.Removed {
		return t.Printf("removed the report of proxy %s\n", r.Proxy)
	}
	return t.Printf("fleet %s has no proxy %s\n", r.Fleet, r.Proxy)
}
