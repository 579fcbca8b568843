package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newStatus() *cobra.Command {
	var conn connection
	out := drawn{"table"}
	var watch bool
	cmd := &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show the groups of a fleet: state, master, replicas, sentinels",
		Long: `Shows each group's state and the reason for it, its master, replication status, sentinels and proxies, and a cluster's
shards and slots. The status is computed from the records in Consul, so it is available even if all coordinators are
down. This command is read-only.

With GROUP, shows only that group, and a group-scoped token is sufficient (redfleet group policy).`,
		Example: `  redfleet status
  redfleet status sessions --watch
  redfleet status -o svg > fleet.svg
  redfleet status -o json | jq -r '.groups[].master.addr'`,
		Args:              usage(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			if watch && out.output == "svg" {
				return usagef("-o svg draws a snapshot and cannot be combined with --watch")
			}
			w, err := conn.loadGroup(cmd.Context(), strings.Join(args, ""))
			if err != nil {
				return err
			}
			if watch {
				return watchStatus(cmd.Context(), &conn, w, out.output, cmd.OutOrStdout())
			}
			w = w.only(conn.group).withProxies()
			for _, problem := range w.world.Problems {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", problem)
			}
			for name, p := range w.world.Proxies {
				if p.Problem != "" {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s; if that proxy is no longer running: redfleet proxy forget %s\n", p.Problem, name)
				}
			}
			st := fleetstatus.NewStatus(w.name, w.groups).WithFleet(w.world)
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), st)
			}
			if out.output == "svg" {
				return view.SVG(cmd.OutOrStdout(), st)
			}
			return showStatus(cmd.OutOrStdout(), st)
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "watch for changes (with -o json, one document per line)")
	return cmd
}

// drawn is an -o flag that also accepts svg.
type drawn struct{ output }

func (d *drawn) flag(cmd *cobra.Command) {
	cmd.Flags().VarP(d, "output", "o", "table, json, or svg for a diagram")
	choices(cmd, "output", []string{"table", "json", "svg"})
}

// Set accepts "table", "json" or "svg".
func (d *drawn) Set(s string) error {
	if known := []string{"table", "json", "svg"}; !slices.Contains(known, s) {
		return usagef("unknown output %q%s; use table, json or svg", s, didYouMean(s, known))
	}
	d.output = output(s)
	return nil
}

func showStatus(w io.Writer, st fleetstatus.Status) error {
	return errors.Join(view.Status(w, st, style(w)), view.Leader(w, st, style(w)))
}

// watchStatus prints the status on every change until interrupted.
func watchStatus(ctx context.Context, conn *connection, first world, out output, w io.Writer) error {
	last := ""
	err := conn.watch(ctx, first, func(now world) error {
		now = now.only(conn.group).withProxies()
		st := fleetstatus.NewStatus(now.name, now.groups).WithFleet(now.world)
		line, err := json.Marshal(st)
		if err != nil || string(line) == last {
			return err
		}
		last = string(line)
		if out.json() {
			_, err = fmt.Fprintln(w, last)
			return err
		}
		if err = refresh(w); err != nil {
			return err
		}
		if err = showStatus(w, st); err == nil {
			_, err = fmt.Fprintln(w)
		}
		return err
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// refresh clears the screen if w is a terminal.
func refresh(w io.Writer) error {
	if !isTerminal(w) {
		return nil
	}
	_, err := fmt.Fprint(w, "\x1b[H\x1b[2J")
	return err
}
