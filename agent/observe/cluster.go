package observe

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// meetEvery is the poll interval for members that the local instance does not know.
const meetEvery = 200 * time.Millisecond

// roleHistory tracks a cluster instance's role changes across its restarts.
type roleHistory struct {
	role fleet.Role
	// won is when invocation was promoted, and lost when the instance was demoted.
	won, lost  time.Time
	invocation string
	// asked is the time of the last promotion request, and met of the last poll for unknown
	// members.
	asked, met time.Time
}

// restore restores h after an agent restart. The original times are unknown, so it uses now.
func (h *roleHistory) restore(was converge.ClusterRole, invocation string, now time.Time) {
	switch {
	case h.role != "":
		return
	case was.Follows != "":
		h.role = fleet.RoleReplica
	case was.Slots != "":
		h.role = fleet.RoleMaster
	}
	if was.Stood {
		h.won, h.invocation = now, invocation
	}
	if was.Replaced {
		h.lost = now
	}
}

func (h *roleHistory) record(role fleet.Role, invocation string, now time.Time) {
	switch {
	case h.role == fleet.RoleReplica && role == fleet.RoleMaster:
		h.won, h.invocation = now, invocation
	case h.role == fleet.RoleMaster && role == fleet.RoleReplica:
		h.lost = now
	}
	h.role = role
}

// cluster adds a running instance's cluster state to s, unless the instance is loading or detached.
func (o *Observer) cluster(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) error {
	if g.Cluster == nil || s.Info.Loading || s.Facts.Detached() {
		return nil
	}
	v, ok, err := state.server.Cluster(ctx)
	if err != nil {
		return err
	}
	now, timeout := o.Now(), g.Cluster.Cluster.NodeTimeout.Std()
	state.terms.restore(s.Facts.Memory.Seat, state.invocation, now)
	state.terms.record(s.Info.Role, state.invocation, now)
	report := v.Report(&g.Cluster.Layout)
	report.OK, report.Replaced = ok, now.Sub(state.terms.lost) < 2*timeout
	report.Stood = state.terms.invocation == state.invocation && now.Sub(state.terms.won) < 4*timeout
	report.Unelectable = s.Info.Role == fleet.RoleReplica && cluster.Unelectable(s.Info.LinkDownFor, timeout, g.Config)
	s.Cluster = &report
	s.Facts.Cluster = &converge.Cluster{View: v, Keys: s.Info.Keys > 0, Asked: state.terms.asked}
	behind := state.behind.update(strings.Fields(s.Facts.Memory.FellBehind), &g.Cluster.Layout, v, s.Info, now)
	s.Facts.Cluster.FellBehind = strings.Join(behind, " ")
	s.Facts.Redis.RefusesWrites = s.Facts.Redis.RefusesWrites || !ok
	if strangers := cluster.UnknownMembers(g.Cluster, v); len(strangers) > 0 && now.Sub(state.terms.met) >= meetEvery {
		state.terms.met = now
		for _, peer := range queryMembers(ctx, state.via, strangers, state.password.Reveal()) {
			member, _, _ := g.Cluster.Member(peer.Myself)
			s.Facts.Cluster.Meet = append(s.Facts.Cluster.Meet, member.Addr())
		}
	}
	return nil
}

// clusterDown gathers the fence's facts for a stopped cluster instance.
func (o *Observer) clusterDown(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen, read ...boardReader) {
	dir := apply.Dir(o.DataDir, g.ID)
	was := s.Facts.Memory.Seat
	c := &fence.Cluster{Goal: g.Cluster, Own: was.View(g.Cluster.ID),
		Promoted: was.Stood || was.Follows != ""} // a replica may have exited before its promotion was seen
	text, err := safefile.Read(filepath.Join(dir, nodesconf.File))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && s.Facts.Problem == "" {
		s.Facts.Problem = err.Error()
	}
	switch file, err := nodesconf.ParseFile(string(text)); {
	case err != nil: // a missing or damaged file is rebuilt
	case file.Myself == g.Cluster.ID:
		c.Own, c.FromFile = file, true
	case cluster.Foreign(g.Cluster, file):
		c.Foreign = file.Myself
	}
	others := slices.DeleteFunc(g.Cluster.Members(), func(member fleet.ShardMember) bool { return member.ID == g.Cluster.ID })
	var asked sync.WaitGroup
	asked.Go(func() { c.Peers = queryMembers(ctx, state.via, others, state.password.Reveal()) })
	s.Facts.Servers = queryServers(ctx, state.via, g, state.password.Reveal(), read...)
	if s.Facts.PortOwner != "" { // its own agent may have no other board
		own := state.via.Server(g.Addr, state.password.Reveal())
		for _, read := range read {
			read(ctx, "", own)
		}
		_ = own.Close()
	}
	asked.Wait()
	s.Facts.Cluster = &converge.Cluster{Down: c, Asked: state.terms.asked,
		BusOwner: o.portOwner(ctx, fleet.Addr{Host: g.Addr.Host, Port: g.Addr.Port + fleet.BusOffset}, dir)}
}

// queryMembers returns the views of the members that respond with their expected node ID.
func queryMembers(ctx context.Context, via redis.Network, members []fleet.ShardMember, password string) []nodesconf.View {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	views := make([]nodesconf.View, len(members))
	var asked sync.WaitGroup
	for i, member := range members {
		asked.Go(func() {
			c := via.Server(member.Addr(), password)
			defer c.Close()
			if v, _, err := c.Cluster(ctx); err == nil && v.Myself == member.ID {
				views[i] = v
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(views, func(v nodesconf.View) bool { return v.Myself == "" })
}

// RecordTakeoverRequest records a request for a replica to take over from an instance.
func (o *Observer) RecordTakeoverRequest(id fleet.InstanceID) {
	if s := o.instances[id]; s != nil {
		s.terms.asked = o.Now()
	}
}
