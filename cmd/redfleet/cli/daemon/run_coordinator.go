package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/security/secret"
)

func (r *runCommand) coordinator(cmd *cobra.Command) error {
	cfg, err := readSettings(r.config, cmd.ErrOrStderr(), func(s specfile.Source) (specfile.CoordinatorConfig, error) {
		return s.Coordinator("")
	})
	if err != nil {
		return err
	}
	log, err := newLogger(cmd.OutOrStdout(), cfg.LogLevel, cfg.LogFormat, "coordinator", cfg.Name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(cmd.Context())
	defer cancel(nil)
	if r.store != "" {
		if err := createKey(cfg, r.store); err != nil {
			return err
		}
		stop, err := serveStore(ctx, r.store, cfg.Consul.Address, cancel)
		if err != nil {
			return err
		}
		defer stop() // after the coordinator has released its lease
	}
	var applying sync.WaitGroup
	if r.spec != "" {
		applying.Go(func() { // an invalid spec must not take the store from a running fleet
			if err := applySpec(ctx, cfg, r.spec, cmd.OutOrStdout()); err != nil {
				log.WithError(err).Errorf("%s was not applied", r.spec)
			}
		})
	}
	err = runCoordinator(ctx, r.app, cfg, log)
	if err == nil && cmd.Context().Err() == nil {
		err = context.Cause(ctx)
	}
	cancel(nil)
	applying.Wait()
	return err
}

// createKey generates the fleet key if neither it nor the store exists. A new key cannot decrypt an existing store.
func createKey(cfg specfile.CoordinatorConfig, store string) error {
	for _, path := range []string{cfg.KeyFile, store} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	key, err := secret.GenerateKey()
	if err != nil {
		return err
	}
	return key.ForFleet(cfg.Fleet).WriteKey(cfg.KeyFile)
}

// serveStore serves Consul's API from a file until stop is called. It calls fail if it cannot continue.
func serveStore(ctx context.Context, file, address string, fail func(error)) (stop func(), _ error) {
	// Listen first: Open would fence a coordinator that is already running here.
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("cannot serve the store: %w; set REDFLEET_CONSUL_ADDRESS to host:port of this container", err)
	}
	store, err := devconsul.Open(ctx, devconsul.FileBackend(file), devconsul.Options{})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("--store %s: %w", file, err), listener.Close())
	}
	server := &http.Server{Handler: store.Handler(), ReadHeaderTimeout: 10 * time.Second}
	go func() { fail(fmt.Errorf("serving the store: %w", server.Serve(listener))) }()
	go func() {
		select {
		case <-store.Fenced():
			fail(fmt.Errorf("another coordinator has opened %s; run only one with --store", file))
		case <-ctx.Done():
		}
	}()
	return func() { store.Close(); _ = server.Close() }, nil
}

func applySpec(ctx context.Context, cfg specfile.CoordinatorConfig, file string, out io.Writer) error {
	client, err := consul.New(cfg.Consul.Options())
	if err != nil {
		return err
	}
	defer client.Close()
	fleet := &admin.Client{
		Target: admin.Fleet{Name: cfg.Fleet, Client: client, KeyFile: cfg.KeyFile},
		Caller: admin.Caller{Name: cfg.Name, Via: "redfleet run", Args: []string{file}},
		// The proxies start with the coordinator, so none may have registered yet.
		StartsProxies: true,
	}
	request := param.Defaults[spec.ApplyRequest]()
	request.File, request.Yes = file, true
	_, err = spec.Apply(ctx, fleet, request, &cmdutil.Terminal{In: http.NoBody, Out: out, Err: out})
	return err
}
