package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newProxyForget() *cobra.Command {
	var conn connection
	cmd := &cobra.Command{
		Use:   "forget NAME",
		Short: "Remove the report of a proxy that does not run any more",
		Long: `A proxy that was stopped, or whose machine is gone, stays in status and verify until it is forgotten. This
removes its report from Consul, and nothing on its machine: started again, it is back. It refuses a proxy that lives.

Exit codes: 0 forgotten, or not known · 1 refused · 5 it wrote just now · 6 Consul cannot be reached.`,
		Example:           `  redfleet proxy forget app1`,
		Args:              args("NAME"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			done, err := forgetProxy(cmd.Context(), &conn, args[0])
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), done)
			}
			return err
		},
	}
	conn.flags(cmd)
	return cmd
}

func forgetProxy(ctx context.Context, conn *connection, proxy string) (done string, err error) {
	name, err := conn.fleetName()
	if err != nil {
		return "", err
	}
	if err := proxyName(proxy); err != nil {
		return "", err
	}
	client, err := conn.client()
	if err != nil {
		return "", err
	}
	defer client.Close()
	if err := conn.admit(nil); err != nil {
		return "", err
	}
	var e consul.Entry
	var found bool
	err = conn.patiently(ctx, func(ctx context.Context) (err error) {
		e, found, err = client.Get(ctx, fleet.KeysOf(name).Proxy(proxy))
		return err
	})
	switch {
	case err != nil:
		return "", err
	case !found:
		return fmt.Sprintf("fleet %s knows no proxy %s", name, proxy), nil
	case e.Session != "":
		return "", fmt.Errorf("the proxy %s lives; end it first, on its machine: systemctl disable --now redfleet-proxy. "+
			"Consul takes up to 30 s to notice a machine that is gone", proxy)
	}
	if _, err = client.Txn(ctx, consul.DeleteCAS(e.Key, e.Index)); errors.Is(err, consul.ErrConflict) {
		err = fmt.Errorf("%w; the proxy %s has reported just now, and is not forgotten", err, proxy)
	}
	return fmt.Sprintf("the proxy %s is forgotten", proxy), err
}
