package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SiteSpec pairs a group with the group of the same name in another fleet.
type SiteSpec struct {
	// Servers lists all servers of the other site as reached from here, in the form `host` or
	// `host:port`. The port defaults to this group's port, except in a cluster. Required.
	Servers []string `toml:"servers" json:"servers"`
	// Standby creates this group as the standby. Requires a password file with the other site's
	// password. After creation, only `site promote` and `site demote` change the role. Default:
	// `false`.
	Standby bool `toml:"standby,omitempty" json:"standby,omitempty"`
	// Trust is the output of `redfleet tls ca GROUP` at the other site. Requires `tls = "on"`.
	Trust string `toml:"trust,omitempty" json:"trust,omitempty"`
}

// SiteState is a group's role between two sites.
type SiteState string

// The site states. The site owns the epoch in the first four, which a promotion passes through in
// order.
const (
	// SiteClaiming means that the site has raised the epoch and is catching up with the other site.
	SiteClaiming SiteState = "claiming"
	// SiteChoosing means that the servers have stopped replicating and report their data.
	SiteChoosing SiteState = "choosing"
	// SiteStarting promotes the chosen server and starts the sentinels.
	SiteStarting SiteState = "starting"
	SiteActive   SiteState = "active"
	// SiteDemoting makes the site a standby, even if that discards data.
	SiteDemoting SiteState = "demoting"
	SiteStandby  SiteState = "standby"
	// SiteStopped is a standby that stopped replicating because the other site lost its data.
	SiteStopped SiteState = "stopped"
	// SiteFenced means that the other site was promoted over this one.
	SiteFenced SiteState = "fenced"
)

// Owns reports whether this site owns the epoch.
func (s SiteState) Owns() bool { return s == SiteClaiming || s == SiteChoosing || s.Serves() }

// Serves reports whether the group has a master and running sentinels.
func (s SiteState) Serves() bool { return s == SiteStarting || s == SiteActive }

// Follows reports whether the servers should replicate from the other site.
func (s SiteState) Follows() bool { return s == SiteDemoting || s == SiteStandby }

// Site is a group's versioned site state. It only advances, and the newest copy wins wherever it is
// found: an agent may learn of a promotion first, and Consul may be restored from before one.
type Site struct {
	// Epoch counts the promotions of both sites, Turn this site's promotions and demotions.
	Epoch int       `json:"epoch"`
	Turn  int       `json:"turn,omitempty"`
	State SiteState `json:"state"`
	// First is the node that becomes the master, in SiteStarting. A cluster has one for each shard,
	// separated by commas.
	First string `json:"first,omitempty"`
}

// Newest returns the later of s and o.
func (s Site) Newest(o Site) Site {
	order := []SiteState{SiteClaiming, SiteChoosing, SiteStarting, SiteActive, SiteDemoting, SiteStandby, SiteStopped, SiteFenced}
	if cmp.Or(cmp.Compare(o.Epoch, s.Epoch), cmp.Compare(o.Turn, s.Turn), cmp.Compare(slices.Index(order, o.State), slices.Index(order, s.State))) > 0 {
		return o
	}
	return s
}

// SiteGoal is the site state and configuration in a goal.
type SiteGoal struct {
	Site
	// Spec has no servers once the group has left the pair.
	Spec SiteSpec `json:"spec"`
}

// Dormant reports whether the group deliberately has no master and no running sentinel.
func (s *SiteGoal) Dormant() bool { return s != nil && !s.State.Serves() }

// Others returns the other site's servers, excluding the group's own addresses.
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
		err = fmt.Errorf("%q is not a valid host", a.Host)
	}
	return a, err
}

// SiteData is a server's replication position and key count.
type SiteData struct {
	ReplID string `json:"replid"`
	Offset int64  `json:"offset"`
	// ReplID2 is the previous replication ID, valid below SecondOffset.
	ReplID2      string `json:"replid2,omitempty"`
	SecondOffset int64  `json:"second_offset,omitempty"`
	Keys         int64  `json:"keys"`
	// Silent is the time since the last contact with the master; negative if there was none since
	// startup.
	Silent time.Duration `json:"silent"`
}

// Continues reports whether d has all of o's data, so that o could resume from d with a partial
// sync.
func (d SiteData) Continues(o SiteData) bool {
	return d.ReplID == o.ReplID && d.Offset >= o.Offset || d.ReplID2 == o.ReplID && d.SecondOffset > o.Offset
}

// SiteReport is what an instance's agent knows of the sites.
type SiteReport struct {
	Site
	// Detached is set if the instance has not rejoined its serving group since the group was
	// dormant.
	Detached bool `json:"detached,omitempty"`
	// Reached counts the other site's responding servers. Rival is set if one is active in the same
	// epoch.
	Reached int  `json:"reached,omitempty"`
	Rival   bool `json:"rival,omitempty"`
	// IssuerTrusted is the Certificates.Changed of an issuer rotation, once the other site's
	// responding servers trust the new issuer.
	IssuerTrusted int `json:"issuer_trusted,omitempty"`
	// Link is set while this server replicates from the other site. Behind is the lag, as in
	// RedisReport.
	Link   bool  `json:"link,omitempty"`
	Behind int64 `json:"behind,omitempty"`
	// Waits describes what the instance is waiting for.
	Waits string `json:"waits,omitempty"`
	// Whole is set if the other site's master has stopped and this server has all its writes. Holds
	// is set then, and in SiteChoosing.
	Whole bool      `json:"whole,omitempty"`
	Holds *SiteData `json:"holds,omitempty"`
	// Shard is set instead in a cluster.
	Shard *SiteShard `json:"shard,omitempty"`
}

// OperationSite promotes a group, or demotes it.
const OperationSite OperationKind = "switch-site"

// SiteOperation holds the parameters of an OperationSite.
type SiteOperation struct {
	// From is the state that the requester saw, and To the operation's first state.
	From Site `json:"from"`
	To   Site `json:"to"`
	// Loss lets a promotion proceed without unreplicated writes. Least is the data that the new
	// master was announced to have.
	Loss  bool     `json:"loss,omitempty"`
	Least SiteData `json:"least,omitzero"`
	// Shards replaces Least in a cluster, in the order of its layout.
	Shards []SiteData `json:"shards,omitempty"`
	// Whole is set if the other site's master was seen to stop and all its writes have arrived.
	Whole bool `json:"whole,omitempty"`
}

// Site returns a group's newest site state, or nil if it has no record or never had another site.
func (st State) Site(group string) *SiteGoal {
	rec, recorded := st.Groups[group]
	if !recorded {
		return nil
	}
	out := SiteGoal{Site: rec.Site}
	var epoch uint64
	for _, goal := range st.Goals {
		for i := range goal.Instances {
			if g := &goal.Instances[i]; g.Site != nil && g.GroupID == rec.ID {
				out.Site = out.Newest(g.Site.Site)
				if goal.Epoch >= epoch && g.Assigned == Running {
					out.Spec, epoch = g.Site.Spec, goal.Epoch
				}
			}
		}
	}
	for _, r := range st.Reports {
		for i := range r.Report.Instances {
			if in := &r.Report.Instances[i]; in.Site != nil && in.GroupID == rec.ID {
				out.Site = out.Newest(in.Site.Site)
			}
		}
	}
	if st.Spec != nil {
		if g, named := st.Spec.Spec.Group(group); named {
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

// Begins returns the initial site state for s.
func (s SiteSpec) Begins() *SiteGoal {
	if s.Standby {
		return &SiteGoal{Site{State: SiteStandby}, s}
	}
	return &SiteGoal{Site{Epoch: 1, State: SiteActive}, s}
}

// Dormant returns an error message if the group has no master because its site is inactive, or "".
func (st State) Dormant(group string) string {
	s := st.Site(group)
	if !s.Dormant() {
		return ""
	}
	return fmt.Sprintf("group %s is not the active site (%s), so it has no master and no running sentinels; see: redfleet site status %s", group, s.State, group)
}

// NeedsMaster returns the Dormant message that prevents op from starting, or "".
func (st State) NeedsMaster(op Operation) (why string) {
	if slices.Contains([]OperationKind{OperationFailover, OperationRollout, OperationReplace, OperationReshape,
		OperationScale, OperationReshard, OperationShardFailover, OperationRepair, OperationResync}, op.Kind) {
		for _, group := range op.Groups {
			why = cmp.Or(why, st.Dormant(group))
		}
	}
	return why
}

// SiteStatus is the site section of `status`.
type SiteStatus struct {
	State SiteState `json:"state"`
	Epoch int       `json:"epoch"`
	// Servers counts the servers at the other site. Reached counts those that respond.
	Servers int `json:"other_servers"`
	Reached int `json:"other_servers_reached"`
	// Link is `up` or `down` on a standby, otherwise empty. LagBytes is rounded as for replicas.
	Link     string `json:"link"`
	LagBytes int64  `json:"lag_bytes"`
}

func (v *validator) site(path string, g GroupSpec) {
	switch {
	case g.Site == nil:
		return
	case len(g.Site.Servers) == 0:
		v.errorf(path+".servers", "the other site has no servers; list them all, as in servers = [\"10.2.0.11\", \"10.2.0.12\", \"10.2.0.13\"]")
	case g.Site.Standby && g.Password.File == "":
		v.errorf(path+".standby", "a standby needs the other site's password: run redfleet credentials show %s there, save the password "+
			"to a file, and set password.file", g.Name)
	}
	for i, text := range g.Site.Servers {
		const unset = 1
		switch addr, err := siteAddr(text, unset); {
		case err != nil:
			v.errorf(fmt.Sprintf("%s.servers[%d]", path, i), "%q is not a valid server address; use one host or host:port per entry", text)
		case addr.Port == unset && g.Topology == Cluster:
			v.errorf(fmt.Sprintf("%s.servers[%d]", path, i),
				"%q has no port; list every server of the other cluster as host:port", text)
		}
	}
}
