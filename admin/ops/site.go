package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	twin "github.com/redfleet/redfleet/internal/ha/site"
)

// SiteRequest selects a group that has a second site.
type SiteRequest struct {
	Group string `arg:"group"`
}

// SiteStatus is the output of `site status`.
type SiteStatus struct {
	Fleet   string          `json:"fleet"`
	Group   string          `json:"group"`
	State   fleet.SiteState `json:"state"`
	Epoch   int             `json:"epoch"`
	Reason  string          `json:"reason"`
	Servers []SiteServer    `json:"servers"`
	// Promote and Demote are nil if the command would be refused.
	Promote *twin.Promotion `json:"promote"`
	Demote  *twin.Demotion  `json:"demote"`
}

// SiteServer is a server of either site. An unreachable server has an Error and no Role.
type SiteServer struct {
	Here bool `json:"here"`
	// Shard is the number of this site's matching shard, in a cluster.
	Shard int `json:"shard,omitempty"`
	// Node is empty at the other site. Error is empty if the server reported the fields below.
	Node    string          `json:"node"`
	Addr    fleet.Addr      `json:"addr"`
	Error   string          `json:"error"`
	State   fleet.SiteState `json:"state"`
	Epoch   int             `json:"epoch"`
	Role    string          `json:"role"`
	Follows fleet.Addr      `json:"follows"`
	Link    bool            `json:"link"`
	ReplID  string          `json:"replid"`
	Offset  int64           `json:"offset"`
	Keys    int64           `json:"keys"`
}

// ShowSiteStatus queries the servers of both sites.
func ShowSiteStatus(ctx context.Context, c *admin.Client, r SiteRequest, ui admin.UI) (_ *SiteStatus, err error) {
	s := c.Begin("site status", ui)
	defer s.End(&err)
	pair, err := loadSites(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	d := pair.status()
	if p, err := pair.promotion(); err == nil {
		d.Promote = &p
	}
	if p, err := pair.demotion(); err == nil {
		d.Demote = &p
	}
	return &d, nil
}

// sites is a group with the live state of the servers at both sites.
type sites struct {
	admin.State
	group       string
	local       fleet.Site
	own, others twin.Servers
	// layout is set for a cluster.
	layout *fleet.Layout
}

// siteTimeout allows for a long-distance link.
const siteTimeout = 2 * time.Second

func loadSites(ctx context.Context, s *admin.Session, group string) (pair sites, err error) {
	g, err := s.OpenGroup(ctx, group)
	if err != nil {
		return pair, err
	}
	state := g.Records
	current, goal := state.Site(group), plan.DefiningGoal(state, g.Record)
	if current == nil || goal == nil || len(current.Spec.Servers) == 0 && !current.Dormant() {
		return pair, fmt.Errorf("group %q has no second site; list the other site's servers under [group.site] in the spec", group)
	}
	pair = sites{State: g.State, group: group, local: current.Site}
	for _, m := range goal.Servers {
		pair.own = append(pair.own, twin.Server{Node: m.Node, Addr: m.Addr})
	}
	if goal.Cluster != nil {
		pair.layout, pair.own = &goal.Cluster.Layout, nil
		for _, member := range pair.layout.Members() {
			pair.own = append(pair.own, twin.Server{Node: member.Node, Addr: member.Addr()})
		}
	}
	for _, addr := range (&fleet.InstanceGoal{Site: current, Servers: goal.Servers}).Others() {
		pair.others = append(pair.others, twin.Server{Addr: addr})
	}
	query, err := siteQuery(ctx, s, g)
	if err != nil {
		return pair, err
	}
	var wg sync.WaitGroup
	for _, all := range []twin.Servers{pair.own, pair.others} {
		for i, server := range all {
			wg.Go(func() {
				all[i] = query(ctx, server.Addr)
				all[i].Node = server.Node
			})
		}
	}
	wg.Wait()
	return pair, ctx.Err()
}

// promotion plans a promotion. Only servers whose agents are reporting can become master.
func (pair sites) promotion() (twin.Promotion, error) {
	own := pair.own.Filter(func(s twin.Server) bool { return health.IsOnline(pair.Records, s.Node) })
	if pair.layout != nil {
		return twin.PromoteCluster(pair.local, pair.shards(own))
	}
	return twin.Promote(pair.local, own, pair.others)
}

func (pair sites) status() SiteStatus {
	d := SiteStatus{Fleet: pair.Name, Group: pair.group, State: pair.local.State, Epoch: pair.local.Epoch, Servers: []SiteServer{}}
	for _, s := range slices.Concat(pair.own, pair.others) {
		role := map[bool]string{true: string(fleet.RoleMaster), false: string(fleet.RoleReplica)}[s.Master]
		if !s.Answered {
			role = ""
		}
		d.Servers = append(d.Servers, SiteServer{Here: s.Node != "", Node: s.Node, Addr: s.Addr, Error: s.Error, State: s.Mark.State, Epoch: s.Mark.Epoch,
			Role: role, Follows: s.Follows, Link: s.Link, ReplID: s.ReplID, Offset: s.Offset, Keys: s.Keys, Shard: pair.shardOf(s)})
	}
	for _, a := range pair.Groups {
		if a.Name == pair.group {
			d.Reason = cmp.Or(d.Reason, a.Reason)
		}
	}
	return d
}

// SiteSwitchOptions are the parameters of a promotion or demotion.
type SiteSwitchOptions struct {
	SiteRequest
	admin.Confirmation
	admin.Waiting `wait.default:"true" timeout.help:"maximum time to wait; an operation that has started continues after the timeout"`
}

// SitePromoteRequest is the request of [SitePromote].
type SitePromoteRequest struct {
	SiteSwitchOptions `timeout.default:"2m"`
	AcceptLoss        bool `flag:"accept-loss" help:"promote even if unreplicated writes are lost"`
}

// SiteDemoteRequest is the request of [SiteDemote].
type SiteDemoteRequest struct {
	SiteSwitchOptions `timeout.default:"30m"`
	Discard           string `flag:"discard" help:"repeat the <GROUP> name to confirm discarding data that exists only at this site"`
}

// SiteSwitch is the JSON output of promote and demote.
type SiteSwitch struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Promote and Demote are the preview for the command that was run.
	Promote *twin.Promotion `json:"promote,omitempty"`
	Demote  *twin.Demotion  `json:"demote,omitempty"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	Done      bool   `json:"done"`
	Epoch     int    `json:"epoch"`
	Outcome   string `json:"outcome"`
}

// SitePromote makes this site active and fences the other.
func SitePromote(ctx context.Context, c *admin.Client, r SitePromoteRequest, ui admin.UI) (_ *SiteSwitch, err error) {
	s := c.Begin("site promote", ui)
	defer s.End(&err)
	if err := r.Validate(); err != nil {
		return nil, err
	}
	pair, err := loadSites(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	p, err := pair.promotion()
	if err != nil {
		return nil, fmt.Errorf("cannot promote group %s: %w", r.Group, err)
	}
	if r.AcceptLoss {
		p = p.Lossy()
	}
	if len(pair.others) > 0 && len(pair.others.Answering()) == 0 { // it may be running, but misconfigured
		ui.Progress(pair.others[0].Error)
	}
	ui.Progress(p.Message)
	d := SiteSwitch{Promote: &p}
	if !p.Planned && !r.AcceptLoss {
		return pair.result(d, admin.WithCode(admin.ExitPending, errors.New("nothing was changed; use --accept-loss to promote anyway")))
	}
	if err := s.Confirm(ctx, r.Yes, fmt.Sprintf("Make this the active site of group %s, with epoch %d?", r.Group, p.To.Epoch)); err != nil {
		return nil, err
	}
	how := fleet.SiteOperation{From: pair.local, To: p.To, Loss: r.AcceptLoss, Least: p.Holds}
	for _, shard := range p.Shards {
		how.Shards = append(how.Shards, shard.Holds)
	}
	return switchSite(ctx, s, pair, d, how, r.Waiting)
}

// SiteDemote turns this fenced site into the standby.
func SiteDemote(ctx context.Context, c *admin.Client, r SiteDemoteRequest, ui admin.UI) (_ *SiteSwitch, err error) {
	s := c.Begin("site demote", ui)
	defer s.End(&err)
	if err := r.Validate(); err != nil {
		return nil, err
	}
	pair, err := loadSites(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	if r.Discard != "" && r.Discard != r.Group {
		return nil, admin.Usagef("--discard %q does not match the group %q; nothing was changed", r.Discard, r.Group)
	}
	p, err := pair.demotion()
	if err != nil {
		return nil, fmt.Errorf("cannot demote group %s: %w", r.Group, err)
	}
	ui.Progress(p.Message)
	d := SiteSwitch{Demote: &p}
	if p.Discards && r.Discard == "" {
		return pair.result(d, admin.WithCode(admin.ExitPending,
			fmt.Errorf("nothing was changed; use --discard %s to discard that data", r.Group)))
	}
	if err := s.Confirm(ctx, r.Yes, fmt.Sprintf("Make group %s replicate from the other site?", r.Group)); err != nil {
		return nil, err
	}
	return switchSite(ctx, s, pair, d, fleet.SiteOperation{From: pair.local, To: p.To}, r.Waiting)
}

func switchSite(
	ctx context.Context, s *admin.Session, pair sites, d SiteSwitch, how fleet.SiteOperation, w admin.Waiting,
) (*SiteSwitch, error) {
	op := s.NewOperation(pair.Records.Groups[pair.group].SiteOperationKind(), []string{pair.group})
	op.Site = how
	if !w.Wait {
		if _, err := s.SubmitOnly(ctx, pair.State, op); err != nil {
			return nil, err
		}
		d.Operation = op.ID
		return pair.result(d, nil)
	}
	op, err := s.Submit(ctx, op)
	if err != nil {
		return nil, err
	}
	if op, err = s.AwaitOrWithdraw(ctx, op, w.Timeout, admin.IsOpen); !errors.Is(err, admin.ErrWithdrawn) {
		d.Operation, d.Outcome, d.Epoch, d.Done = op.ID, op.Outcome, how.To.Epoch, err == nil
	}
	return pair.result(d, err)
}

func (pair sites) result(s SiteSwitch, err error) (*SiteSwitch, error) {
	s.Fleet, s.Group, s.Epoch = pair.Name, pair.group, max(s.Epoch, pair.local.Epoch)
	if err != nil {
		s.Outcome = err.Error()
	}
	return &s, err
}
