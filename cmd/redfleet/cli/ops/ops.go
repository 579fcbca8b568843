// Package ops defines the commands that operate running groups, clusters, nodes and sites.
//
// It is not a supported Go API.
package ops

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/operation"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{
		newFailover(app), newRestart(app), newDrain(app), newUndrain(app), newNode(app), newCluster(app), newSite(app), newDrill(app),
	}
}

func newRestart(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Restart, cmdutil.Nothing[operation.Entry], cmdutil.Options{TextInAPI: true}, &cobra.Command{
		Use:   "restart GROUP...",
		Short: "Perform a rolling restart without losing acknowledged writes",
		Long: `The coordinator performs a rolling restart without changing any settings. One replica (the canary) restarts first and
must stay healthy for --soak. The other replicas follow, and the master restarts last, after a switchover. Sentinels are
not restarted. A cluster restarts node by node: a node's masters are switched over, then its servers restart.

Before each restart, all of the group's checks except drift must pass, no save may be in progress, and there must be
enough free disk space and memory. Afterwards, errors, latency and disk speed must return to their previous levels.
Otherwise the rollout halts; use redfleet operations to see the reason and to resume it.

Exit codes: 0 submitted, or completed with --wait · 1 refused or halted · 2 not confirmed · 5 the spec was changed
concurrently · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet restart sessions --wait
  redfleet restart --all --soak 10m --max-unavailable 2 --yes
  redfleet restart --all --masters-together 30s --notice 10m`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}
