package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/coordinator/trouble"
	"github.com/redfleet/redfleet/internal/fleet"
	twin "github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
)

func newSites() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "site",
		Short: "Manage a group's standby site for switchover and disaster recovery",
		Long: `A group with [group.site] in its spec is paired with a group of the same name in another fleet, which has its own
Consul. One site is active, and the standby site replicates from it. Run each command at the site it applies to, with
that site's fleet key.`,
		Example: `  redfleet site status sessions
  redfleet site promote sessions    # at the standby
  redfleet site demote sessions     # then at the old site`,
	})
	cmd.AddCommand(newSiteStatus(), newSitePromote(), newSiteDemote())
	return cmd
}

type siteFlags struct {
	conn connection
	out  output
}

func (f *siteFlags) command(cmd *cobra.Command, run func(*cobra.Command, sites) error) *cobra.Command {
	cmd.Args = args("GROUP")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, err := f.conn.sites(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		return run(cmd, s)
	}
	cmd.ValidArgsFunction = completeNames(&f.conn, func(w world, args []string) []cobra.Completion {
		return slices.DeleteFunc(w.world.Parts().Groups(), func(group string) bool { return len(args) > 0 || w.world.Site(group) == nil })
	})
	f.conn.flags(cmd)
	f.conn.keyFlag(cmd)
	f.out.flag(cmd)
	return cmd
}

// sites is a group with the live state of the servers at both sites.
type sites struct {
	world
	group       string
	is          fleet.Site
	own, others twin.Servers
}

// siteAnswersIn allows for a long-distance link.
const siteAnswersIn = 2 * time.Second

func (c *connection) sites(ctx context.Context, group string) (s sites, err error) {
	g, err := c.openGroup(ctx, group)
	if err != nil {
		return s, err
	}
	w := g.world.world
	standing, goal := w.Site(group), plan.Standing(w, g.record)
	if standing == nil || goal == nil || len(standing.Spec.Servers) == 0 && !standing.Dormant() {
		return s, fmt.Errorf("group %q has no second site; list the other site's servers under [group.site] in the spec", group)
	}
	s = sites{world: g.world, group: group, is: standing.Site}
	for _, m := range goal.Servers {
		s.own = append(s.own, twin.Server{Node: m.Node, Addr: m.Addr})
	}
	for _, addr := range (&fleet.InstanceGoal{Site: standing, Servers: goal.Servers}).Others() {
		s.others = append(s.others, twin.Server{Addr: addr})
	}
	var wg sync.WaitGroup
	for _, all := range []twin.Servers{s.own, s.others} {
		for i, v := range all {
			wg.Go(func() {
				client := redis.DialTimeout(v.Addr, g.servers.Password, siteAnswersIn)
				defer client.Close()
				all[i] = client.Site(ctx, group)
				all[i].Node = v.Node
			})
		}
	}
	wg.Wait()
	return s, ctx.Err()
}

// promotion plans a promotion. Only servers whose agents are reporting can become master.
func (s sites) promotion() (twin.Promotion, error) {
	return twin.Promote(s.is, s.own.Those(func(v twin.Server) bool { return trouble.Heard(s.world.world, v.Node) }), s.others)
}

func (s sites) document() view.Sites {
	d := view.Sites{Fleet: s.name, Group: s.group, State: s.is.State, Epoch: s.is.Epoch, Servers: []view.SiteServer{}}
	for _, v := range slices.Concat(s.own, s.others) {
		role := map[bool]string{true: string(fleet.RoleMaster), false: string(fleet.RoleReplica)}[v.Master]
		if !v.Answered {
			role = ""
		}
		d.Servers = append(d.Servers, view.SiteServer{Here: v.Node != "", Node: v.Node, Addr: v.Addr, Error: v.Error, State: v.Mark.State, Epoch: v.Mark.Epoch,
			Role: role, Follows: v.Follows, Link: v.Link, ReplID: v.ReplID, Offset: v.Offset, Keys: v.Keys})
	}
	for _, a := range s.groups {
		if a.Name == s.group {
			d.Reason = cmp.Or(d.Reason, a.Reason)
		}
	}
	return d
}

func newSiteStatus() *cobra.Command {
	var f siteFlags
	return f.command(&cobra.Command{
		Use:   "status GROUP",
		Short: "Show the servers of both sites, and what a promotion or demotion would lose",
		Long: `Queries the servers of both sites directly for their site epoch, replication source and offset, and reports what data
promote or demote would lose now. This command is read-only.`,
		Example: `  redfleet site status sessions
  redfleet site status sessions -o json`,
	}, func(cmd *cobra.Command, s sites) error {
		d := s.document()
		if p, err := s.promotion(); err == nil {
			d.Promote = &p
		}
		if p, err := twin.Demote(s.is, s.own, s.others); err == nil {
			d.Demote = &p
		}
		if f.out.json() {
			return writeJSON(cmd.OutOrStdout(), d)
		}
		return view.SiteStatus(cmd.OutOrStdout(), d, style(cmd.OutOrStdout()))
	})
}
