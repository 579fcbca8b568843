package ops

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newSite(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Parent(&cobra.Command{
		Use:   "site",
		Short: "Manage a group's standby site for switchover and disaster recovery",
		Long: `A group with [group.site] in its spec is paired with a group of the same name in another fleet, which has its own
Consul. One site is active, and the standby site replicates from it. Run each command at the site it applies to, with
that site's fleet key.`,
		Example: `  redfleet site status sessions
  redfleet site promote sessions    # at the standby
  redfleet site demote sessions     # then at the old site`,
	}, newSiteStatus(app), newSitePromote(app), newSiteDemote(app))
	for _, sub := range cmd.Commands() {
		sub.ValidArgsFunction = cmdutil.CompleteFirst(func(state admin.State) []cobra.Completion {
			return slices.DeleteFunc(state.Records.Parts().Groups(), func(group string) bool { return state.Records.Site(group) == nil })
		})
	}
	return cmd
}

func newSiteStatus(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.ShowSiteStatus, cmdutil.Table(view.SiteStatus), cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "status GROUP",
		Short: "Show the servers of both sites, and what a promotion or demotion would lose",
		Long: `Queries the servers of both sites directly for their site epoch, replication source and offset, and reports what data
promote or demote would lose now. This command is read-only.`,
		Example: `  redfleet site status sessions
  redfleet site status sessions -o json`,
	})
}

func newSitePromote(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.SitePromote, printSiteSwitch, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "promote GROUP",
		Short: "Promote this site to active, and fence the other site",
		Long: `Shows what data would be lost and prompts for confirmation. The coordinator then increments the site epoch, promotes
the most up-to-date server to master and starts the sentinels. In a cluster it does so for each shard, and restarts
the servers in cluster mode.

If the other site's master is reachable and replicating to this site, this is a switchover: writes stop there first, and
no data is lost. Otherwise it is a failover and requires --accept-loss. The other site rejects writes once it sees the
new epoch; run redfleet site demote there to make it the standby. If a promotion is stuck, run promote again.

Exit codes: 0 promoted · 1 refused · 2 not confirmed · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet site promote sessions
  redfleet site promote sessions --accept-loss    # the other site is unreachable`,
	})
}

func newSiteDemote(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.SiteDemote, printSiteSwitch, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "demote GROUP",
		Short: "Turn this fenced site into the standby",
		Long: `Shows what data exists only at this site and prompts for confirmation. The servers then replicate from the other site.
They use a partial sync if that site has all their data and enough replication backlog, and a full sync otherwise.

Data that the other site lacks is discarded only with --discard GROUP. Each server first saves it as kept-N.rdb in its
data directory.

Exit codes: 0 a server is replicating · 1 refused · 2 not confirmed · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet site demote sessions
  redfleet site demote sessions --discard sessions`,
	})
}

func printSiteSwitch(t *cmdutil.Terminal, r *ops.SiteSwitch) error {
	switch {
	case !r.Done:
		return nil
	case r.Promote == nil:
		return t.Lines(r.Outcome)
	}
	return t.Lines(r.Outcome, "Redirect clients to this site. Once the other site is online, run there: redfleet site demote "+r.Group)
}
