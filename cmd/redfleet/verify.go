package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newVerify() *cobra.Command {
	var conn connection
	var out output
	var p patience
	var certificate string
	cmd := &cobra.Command{
		Use:   "verify [GROUP]",
		Short: "Run the health checks for a fleet or one group",
		Long: `Runs the named health checks for each group: roles, replication links and IDs, the sentinels' views, quorum, passwords,
proxies and their virtual address. It also fails if a daemon runs a deleted binary. Each check shows what was observed
and how long ago. With --wait, the checks repeat until all pass. This command is read-only.

Exit codes: 0 all checks passed · 3 a check failed · 6 cannot read from Consul.`,
		Example: `  redfleet verify
  redfleet verify sessions --wait --timeout 2m
  redfleet verify -o json | jq '.checks[] | select(.ok | not)'`,
		Args:              usage(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && args[0] == "" { // probably an unset shell variable
				return usagef("the group name is empty")
			}
			if certificate != "" && len(args) == 0 {
				return usagef("--certificate requires a group: redfleet verify GROUP --certificate FILE")
			}
			w, err := conn.loadGroup(cmd.Context(), strings.Join(args, ""))
			if err != nil {
				return err
			}
			v := fleetstatus.New(w.world, fleetstatus.WithBackups(w.withProxies().groups), args...).WithBinaries(w.world, args...)
			if p.wait && !v.OK {
				ctx, cancel := context.WithTimeout(cmd.Context(), p.timeout)
				defer cancel()
				if v, err = verified(ctx, &conn, w, true, cmd.ErrOrStderr(), args...); err != nil {
					return err
				}
			}
			if certificate != "" {
				check, err := conn.checkCertificate(cmd.Context(), args[0], certificate)
				if err != nil {
					return err
				}
				v.Checks, v.OK = append(v.Checks, check), v.OK && check.OK
			}
			if out.json() {
				err = writeJSON(cmd.OutOrStdout(), v)
			} else {
				err = view.Verdict(cmd.OutOrStdout(), v, style(cmd.OutOrStdout()))
			}
			if err == nil && !v.OK {
				return &exitError{code: exitCheckFailed}
			}
			return err
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().StringVar(&certificate, "certificate", "", "also check whether the group accepts the client certificate in `FILE`, and if not, why")
	p.flags(cmd, untilVerified, 5*time.Minute)
	return cmd
}
