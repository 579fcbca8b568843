package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/internal/drill"
)

// completionTime is how long a shell waits for names from Consul.
const completionTime = time.Second

// choices sets the shell completions for a flag.
func choices(cmd *cobra.Command, flag string, values []string) {
	_ = cmd.Flags().SetAnnotation(flag, "choices", values) // fails only for an undefined flag
}

// namesOf marks a flag as completing to the fleet's "groups" or a group's "servers".
func namesOf(cmd *cobra.Command, flag, what string) {
	_ = cmd.Flags().SetAnnotation(flag, "names", []string{what}) // as above
}

// completeFlags registers the annotated completions. Cobra retains them and the command tree for
// the life of the process, so a coordinator, which builds a tree per API call, must not call it.
func completeFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if values := f.Annotations["choices"]; values != nil {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
		}
		if what := f.Annotations["names"]; what != nil {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
				conn := &connection{fleet: flagText(cmd, "fleet"), consul: flagText(cmd, "consul"), tokenFile: flagText(cmd, "token-file")}
				if what[0] == "groups" {
					return completeGroups(conn)(cmd, nil, begun)
				}
				return completeServers(conn)(cmd, args, begun)
			})
		}
	})
	for _, sub := range cmd.Commands() {
		completeFlags(sub)
	}
}

// completeGroups offers the names of the fleet's groups as the first argument.
func completeGroups(conn *connection) cobra.CompletionFunc {
	return completeNames(conn, func(w world, args []string) (names []cobra.Completion) {
		if len(args) > 0 {
			return nil
		}
		for _, g := range w.groups {
			names = append(names, g.Name)
		}
		return names
	})
}

// completeServers offers the server nodes of the group named by the first argument.
func completeServers(conn *connection) cobra.CompletionFunc {
	return completeNames(conn, func(w world, args []string) (nodes []cobra.Completion) {
		if len(args) == 0 {
			return nil
		}
		t, _ := drill.TargetOf(w.world, w.name, args[0], drill.Failover)
		for _, m := range t.Servers {
			nodes = append(nodes, m.Node)
		}
		return nodes
	})
}

// completeNames offers the names that of returns, or nothing if Consul is unreachable or the
// command uses the API.
func completeNames(conn *connection, of func(w world, args []string) []cobra.Completion) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if apiOf(cmd) != "" {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTime)
		defer cancel()
		w, err := conn.loadNow(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return of(w, args), cobra.ShellCompDirectiveNoFileComp
	}
}
