package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newProxyForget() *cobra.Command {
	var conn connection
	cmd := &cobra.Command{
		Use:   "forget NAME",
		Short: "Remove a decommissioned proxy from status and verify",
		Long: `A stopped or offline proxy appears in status and verify until you forget it. This command deletes its report from Consul
and changes nothing on its host, so the proxy reappears if it is started again. A running proxy cannot be forgotten.

Exit codes: 0 removed, or not found · 1 refused · 5 the proxy has just reported · 6 cannot reach Consul.`,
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
		return fmt.Sprintf("fleet %s has no proxy %s", name, proxy), nil
	case e.Session != "":
		return "", fmt.Errorf("proxy %s is still running; stop it on its host first: systemctl disable --now redfleet-proxy. Consul "+
			"takes up to 30 s to detect an offline host", proxy)
	}
	if _, err = client.Txn(ctx, consul.DeleteCAS(e.Key, e.Index)); errors.Is(err, consul.ErrConflict) {
		err = fmt.Errorf("%w; proxy %s has just reported and was not removed", err, proxy)
	}
	return fmt.Sprintf("removed the report of proxy %s", proxy), err
}
