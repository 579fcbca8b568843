package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

func newSpec() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "spec",
		Short: "Validate a spec file, and view or roll back spec revisions",
		Example: `  redfleet spec check spec.toml
  redfleet spec show > spec.toml
  redfleet spec history`,
	})
	cmd.AddCommand(newSpecCheck(), newSpecShow(), newSpecHistory(), newSpecDiff(), newSpecRevert())
	return cmd
}

func newSpecCheck() *cobra.Command {
	var where speccheck.Options
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a spec file offline, without changing anything",
		Long: `Validates a spec on this host, without Consul: keys, types, names, ports, sentinels and quorum, and password files.
If these are valid and the engine is installed, the engine itself validates every directive and value. Ideally, use the
engine version that the nodes run. The output shows which engine was used and what could not be checked.

Exit codes: 0 the spec is valid (there may be warnings) · 1 the spec is invalid.`,
		Example: `  redfleet spec check spec.toml
  redfleet spec check spec.toml --redis-server /opt/redis/bin/redis-server`,
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := speccheck.File(cmd.Context(), args[0], where)
			if err != nil {
				return err
			}
			printProblems(cmd.ErrOrStderr(), args[0], r)
			if !r.OK() {
				return fmt.Errorf("%s cannot be used: %s", args[0], count(len(r.Errors), "error"))
			}
			asked := ""
			if len(r.Asked) > 0 {
				asked = "; directives validated by " + strings.Join(r.Asked, " and ")
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is valid: fleet %s, %s%s\n", args[0], r.Spec.Fleet.Name, count(len(r.Spec.Groups), "group"), asked)
			return err
		},
		ValidArgsFunction: completeSpecFile,
	}
	engineFlags(cmd, &where)
	return cmd
}

func engineFlags(cmd *cobra.Command, where *speccheck.Options) {
	cmd.Flags().StringVar(&where.RedisServer, "redis-server", "", "`PATH` of redis-server (default: found in PATH)")
	cmd.Flags().StringVar(&where.ValkeyServer, "valkey-server", "", "`PATH` of valkey-server (default: found in PATH)")
}

func completeSpecFile(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return []cobra.Completion{"toml"}, cobra.ShellCompDirectiveFilterFileExt
}

// printProblems prints problems with file:line: positions that editors recognize.
func printProblems(w io.Writer, file string, r speccheck.Result) {
	for _, line := range specfile.FormatAll(file, r.Errors) {
		fmt.Fprintln(w, "error:", line)
	}
	for _, line := range specfile.FormatAll(file, r.Warnings) {
		fmt.Fprintln(w, "warning:", line)
	}
	for _, text := range r.Unchecked {
		fmt.Fprintln(w, "not checked:", text)
	}
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
