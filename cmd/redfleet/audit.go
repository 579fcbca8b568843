package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newAudit() *cobra.Command {
	var conn connection
	var out output
	var since time.Duration
	cmd := &cobra.Command{
		Use:   "audit [GROUP]",
		Short: "Show the audit log: who changed the fleet, when, from where and how",
		Long: `Shows the audit log, oldest first. It lists every command that made a change, whether from the web UI, the API or the
command line. With GROUP, only the entries for that group are shown. This command is read-only.`,
		Example: `  redfleet audit --since 24h
  redfleet audit sessions -o json | jq -r '.entries[] | [.at, .who, .verb] | @tsv'`,
		Args:              usage(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, client, err := conn.open()
			if err != nil {
				return err
			}
			defer client.Close()
			var log audit.Log
			if err := conn.patiently(cmd.Context(), func(ctx context.Context) (err error) {
				log, err = audit.Read(ctx, client, name)
				return err
			}); err != nil {
				return err
			}
			group := strings.Join(args, "")
			log.Entries = slices.DeleteFunc(log.Entries, func(a fleet.Audit) bool {
				return group != "" && !slices.Contains(a.Groups, group) || since != 0 && time.Since(a.At) > since.Abs()
			})
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), log)
			}
			return view.Audit(cmd.OutOrStdout(), log.Entries, time.Local, style(cmd.OutOrStdout()))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().DurationVar(&since, "since", 0, "show only entries newer than this, such as 10m or 24h")
	return cmd
}
