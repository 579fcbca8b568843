package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SiteSpec pairs a group with the one of its name in another fleet.
type SiteSpec struct {
	// Servers are that group's, as this site reaches them: a host, with a port where that is not this group's.
	Servers []string `toml:"servers" json:"servers"`
	// Standby: the group is made as the one that follows. From then on only promote and demote say which does.
	Standby bool `toml:"standby,omitempty" json:"standby,omitempty"`
}

// SiteState is the part that a group plays between two sites.
type SiteState string

// The states. The first four are those of the site that owns the epoch, and a promotion goes through them in their order.
const (
	// SiteClaiming: it has raised the epoch, and takes what the other site still has.
	SiteClaiming SiteState = "claiming"
	// SiteChoosing: its servers follow nobody, and tell what they hold.
	SiteChoosing SiteState = "choosing"
	// SiteStarting: the chosen one becomes the master, and the sentinels start.
	SiteStarting SiteState = "starting"
	SiteActive   SiteState = "active"
	// SiteDemoting: it is to follow, whatever that costs of its data.
	SiteDemoting SiteState = "demoting"
	SiteStandby  SiteState = "standby"
	// SiteStopped: a standby that follows no more, since the other site has lost its data.
	SiteStopped SiteState = "stopped"
	// SiteFenced: the other site was promoted over it.
	SiteFenced SiteState = "fenced"
)

// Owns: the epoch is this site's own.
func (s SiteState) Owns() bool { return s == SiteClaiming || s == SiteChoosing || s.Serves() }

// Serves: the group has a master, and its sentinels run.
func (s SiteState) Serves() bool { return s == SiteStarting || s == SiteActive }

// Follows: its servers look for the other site's stream.
func (s SiteState) Follows() bool { return s == SiteDemoting || s == SiteStandby }

// Site is where a group stands between two sites. It only ever goes forward, and the newest counts wherever it is found:
// an agent can learn of the other site's promotion first, and Consul can be restored from before one.
type Site struct {
	// Epoch counts the promotions of both sites, Turn this site's promotions and demotions.
	Epoch int       `json:"epoch"`
	Turn  int       `json:"turn,omitempty"`
	State SiteState `json:"state"`
	// First is the node that becomes the master, in SiteStarting.
	First string `json:"first,omitempty"`
}

// Newest is the later one of two.
func (s Site) Newest(o Site) Site {
	order := []SiteState{SiteClaiming, SiteChoosing, SiteStarting, SiteActive, SiteDemoting, SiteStandby, SiteStopped, SiteFenced}
	if cmp.Or(cmp.Compare(o.Epoch, s.Epoch), cmp.Compare(o.Turn, s.Turn), cmp.Compare(slices.Index(order, o.State), slices.Index(order, s.State))) > 0 {
		return o
	}
	return s
}

// SiteGoal is what a goal says of the sites.
type SiteGoal struct {
	Site
	// Spec has no servers once the group has left the pair.
	Spec SiteSpec `json:"spec"`
}

// Dormant: the group has no master and no sentinel that runs, and is not meant to.
func (s *SiteGoal) Dormant() bool { return s != nil && !s.State.Serves() }

// Others are the other site's servers, without those that are the group's own.
func (g *InstanceGoal) Others() (out []Addr) {
	for _, text := range g.Site.Spec.Servers {
		addr, err := siteAddr(text, g.Servers[0].Addr.Port)
		if err == nil && !slices.Contains(out, addr) && !slices.ContainsFunc(g.Servers, func(m Member) bool { return m.Addr == addr }) {
			out = append(out, addr)
		}
	}
	return out
}

func siteAddr(text string, port int) (a Addr, err error) {
	text = strings.TrimSpace(text)
	if strings.Count(text, ":") != 1 && !strings.Contains(text, "]:") {
		text = "[" + strings.Trim(text, "[]") + "]:" + strconv.Itoa(port)
	}
	if err = a.UnmarshalText([]byte(text)); err == nil && (a.Host == "" || strings.ContainsAny(a.Host, " \t,/@\"'")) {
		err = fmt.Errorf("%q is no host", a.Host)
	}
	return a, err
}

// SiteData is what a server holds.
type SiteData struct {
	ReplID string `json:"replid"`
	Offset int64  `json:"offset"`
	// ReplID2 is the lineage before, which ended below SecondOffset.
	ReplID2      string `json:"replid2,omitempty"`
	SecondOffset int64  `json:"second_offset,omitempty"`
	Keys         int64  `json:"keys"`
	// Silent is for how long it has heard nothing from whom it follows; negative where it never has since its start.
	Silent time.Duration `json:"silent"`
}

// Continues: it holds all that another one does, which could go on from it by a partial sync.
func (d SiteData) Continues(o SiteData) bool {
	return d.ReplID == o.ReplID && d.Offset >= o.Offset || d.ReplID2 == o.ReplID && d.SecondOffset > o.Offset
}

// SiteReport is what an instance's agent knows of the sites.
type SiteReport struct {
	Site
	// Detached: it has not been made a part of a group that serves since that was dormant.
	Detached bool `json:"detached,omitempty"`
	// Reached is how many of the other site's servers answer. Rival: one of them is active under the same epoch.
	Reached int  `json:"reached,omitempty"`
	Rival   bool `json:"rival,omitempty"`
	// Link: the other site's stream comes to this server. Behind is by how much, as in RedisReport.
	Link   bool  `json:"link,omitempty"`
	Behind int64 `json:"behind,omitempty"`
	// Waits says what for.
	Waits string `json:"waits,omitempty"`
	// Whole: the other site's master has stopped, and this server has all that it took. Holds is there then, and in SiteChoosing.
	Whole bool      `json:"whole,omitempty"`
	Holds *SiteData `json:"holds,omitempty"`
}

// RequestSite promotes a group, or demotes it.
const RequestSite RequestKind = "switch-site"

// SiteRequest is how that was asked for.
type SiteRequest struct {
	// From is where the group stood for who asked, To where the operation brings it first.
	From Site `json:"from"`
	To   Site `json:"to"`
	// Loss: a promotion goes on without what has not crossed. Least is what the new master was announced to hold.
	Loss  bool     `json:"loss,omitempty"`
	Least SiteData `json:"least,omitzero"`
	// Whole: the other site's master was seen to stop, and all that it took is here.
	Whole bool `json:"whole,omitempty"`
}

// NoInitialMaster stands for a standby among the initial masters. It is no node, so a coordinator that knows no sites elects nobody.
const NoInitialMaster = "(none: a standby needs a newer coordinator)"

// Override is the node that an operator named as a group's initial master.
func (r *SpecRecord) Override(group string) string {
	if node := strings.TrimSuffix(r.InitialMaster[group], NeedsNewer); node != NoInitialMaster {
		return node
	}
	return ""
}

// Site is where a group stands; nil for one that has no record, or never had another site.
func (w World) Site(group string) *SiteGoal {
	rec, recorded := w.Groups[group]
	if !recorded {
		return nil
	}
	out := SiteGoal{Site: rec.Site}
	var epoch uint64
	for _, goal := range w.Goals {
		for i := range goal.Instances {
			if g := &goal.Instances[i]; g.Site != nil && g.GroupID == rec.ID {
				if out.Site = out.Newest(g.Site.Site); goal.Epoch >= epoch && g.Assigned == Running {
					out.Spec, epoch = g.Site.Spec, goal.Epoch
				}
			}
		}
	}
	for _, r := range w.Reports {
		for i := range r.Report.Instances {
			if in := &r.Report.Instances[i]; in.Site != nil && in.GroupID == rec.ID {
				out.Site = out.Newest(in.Site.Site)
			}
		}
	}
	if w.Spec != nil {
		if g, named := w.Spec.Spec.Group(group); named {
			out.Spec = *cmp.Or(g.Site, &SiteSpec{})
		}
	}
	switch {
	case out.State != "":
		return &out
	case len(out.Spec.Servers) == 0:
		return nil
	}
	return out.Spec.Begins()
}

// Begins is where a group stands that has just got this spec.
func (s SiteSpec) Begins() *SiteGoal {
	if s.Standby {
		return &SiteGoal{Site{State: SiteStandby}, s}
	}
	return &SiteGoal{Site{Epoch: 1, State: SiteActive}, s}
}

// Dormant says why a group cannot do what needs a master; empty where it is no matter of sites.
func (w World) Dormant(group string) string {
	s := w.Site(group)
	if !s.Dormant() {
		return ""
	}
	return fmt.Sprintf("group %s is not the active site (%s), so it has no master and no sentinel runs; see: redfleet site status %s", group, s.State, group)
}

// NeedsMaster says why an operation cannot begin in one of its groups; empty where it is no matter of sites.
func (w World) NeedsMaster(r Request) (why string) {
	if slices.Contains([]RequestKind{RequestFailover, RequestRollout, RequestReplace, RequestReshape}, r.Kind) {
		for _, group := range r.Groups {
			why = cmp.Or(why, w.Dormant(group))
		}
	}
	return why
}

// SiteStatus is what `status` says of a group's sites.
type SiteStatus struct {
	State SiteState `json:"state"`
	Epoch int       `json:"epoch"`
	// Reached of the other site's Servers answer.
	Servers int `json:"other_servers"`
	Reached int `json:"other_servers_reached"`
	// Link is "up" while the other site's stream comes to a server, "down" while it should, and else empty.
	Link     string `json:"link"`
	LagBytes int64  `json:"lag_bytes"`
}

func (v *validator) site(path string, g GroupSpec) {
	switch {
	case g.Site == nil:
		return
	case g.Topology == Cluster:
		v.errorf(path, "a cluster can have no second site: its servers follow only members of their own cluster; keep backups at the other site instead")
	case len(g.Site.Servers) == 0:
		v.errorf(path+".servers", "the other site has no servers; list them all, as in servers = [\"10.2.0.11\", \"10.2.0.12\", \"10.2.0.13\"]")
	case g.Site.Standby && g.Password.File == "":
		v.errorf(path+".standby", "a standby needs the other site's password: set password.file, with what redfleet credentials show %s prints there", g.Name)
	}
	for i, text := range g.Site.Servers {
		if _, err := siteAddr(text, DefaultPort); err != nil {
			v.errorf(fmt.Sprintf("%s.servers[%d]", path, i), "%q is no server's address; write one host, or host:port, in each entry", text)
		}
	}
}
