package main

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

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/proxy"
	"github.com/redfleet/redfleet/systemd"
)

func newProxy() *cobra.Command {
	var config string
	var check, ready bool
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
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := specfile.ReadProxy(config, os.Getenv("CREDENTIALS_DIRECTORY"))
			switch {
			case err != nil:
				return err
			case ready:
				return askProxy(cmd.Context(), cfg)
			case check:
				return proxy.Check(cfg)
			}
			return runProxy(cmd, config, cfg)
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/proxy.toml")
	cmd.Flags().BoolVar(&check, "check", false, "validate the configuration file and exit")
	cmd.Flags().BoolVar(&ready, "ready", false, "check whether the running proxy is ready for clients; exit code 3 if it is not")
	cmd.AddCommand(newProxyPolicy(), newProxyForget())
	return cmd
}

// inheritedVariable holds the file descriptor that a proxy passes across exec.
const inheritedVariable = "REDFLEET_PROXY_INHERITED"

// runProxy serves until the proxy is stopped or replaced by its new binary. A reload with the same binary stays in this
// process if that keeps TLS connections open.
func runProxy(cmd *cobra.Command, path string, cfg specfile.ProxyConfig) error {
	ctx := cmd.Context()
	program, err := os.Executable()
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	notifyHangup(signals)
	defer func() { signal.Stop(signals); close(signals) }()
	o := proxy.Options{Config: cfg, Version: thisBuild().Version, Inherited: systemd.Kept(), TLS: &proxy.TLSHandover{}}
	if fd, err := strconv.Atoi(os.Getenv(inheritedVariable)); err == nil {
		o.Inherited, _ = os.NewFile(uintptr(fd), "inherited"), os.Unsetenv(inheritedVariable)
	}
	for {
		if o.Log, err = newLog(cmd.ErrOrStderr(), o.Config.LogLevel, o.Config.LogFormat, "proxy", o.Config.Name); err != nil {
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
		err = become(program, o.Inherited)
	}
	return errors.Join(err, systemd.Keep(o.Inherited))
}

// awaitReload returns a channel that is closed at the first signal after which the proxy could start again.
func awaitReload(ctx context.Context, signals <-chan os.Signal, program string, tls *proxy.TLSHandover, log logrus.FieldLogger) <-chan struct{} {
	replace := make(chan struct{})
	go func() {
		for range signals {
			said, err := exec.CommandContext(ctx, program, append(os.Args[1:], "--check")...).CombinedOutput()
			if err == nil {
				running, _ := os.Stat("/proc/self/exe")
				installed, _ := os.Stat(program)
				tls.Enabled = os.SameFile(running, installed) // false if either is nil
				close(replace)
				return
			}
			log.WithError(err).Errorf("the reload is skipped, because the proxy would not start again: %s", bytes.TrimSpace(said))
		}
	}()
	return replace
}

// become executes program in this process, passing on inherited. It returns only on failure.
func become(program string, inherited *os.File) error {
	fd, err := syscall.Dup(int(inherited.Fd())) // the duplicate survives exec
	if err == nil {
		signal.Ignore(syscall.SIGUSR2, syscall.SIGHUP) // must not kill the new binary before it installs handlers
		err = syscall.Exec(program, os.Args, append(os.Environ(), inheritedVariable+"="+strconv.Itoa(fd)))
	}
	return fmt.Errorf("re-executing %s: %w", program, err)
}

func askProxy(ctx context.Context, cfg specfile.ProxyConfig) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, proxy.ReadyURL(cfg), nil)
	if err != nil {
		return err
	}
	answer, err := new(http.Transport).RoundTrip(request) // bypass HTTP_PROXY
	if err != nil {
		return &exitError{exitCheckFailed, fmt.Errorf("cannot reach the proxy at %s: %w", cfg.HTTP, err)}
	}
	defer answer.Body.Close()
	if why, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<10)); answer.StatusCode != http.StatusOK {
		return &exitError{exitCheckFailed, fmt.Errorf("the proxy is not ready: %s", bytes.TrimSpace(why))}
	}
	return nil
}
