package observe

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// rewriteInterval is the interval of CONFIG REWRITE while process, file and role are unchanged.
const rewriteInterval = time.Minute

// rewriteCheck is the last CONFIG REWRITE of a process.
type rewriteCheck struct {
	at      time.Time
	file    confFingerprint
	failure string
	// master is the last observed master. A change makes a rewrite due.
	master fleet.Addr
}

func (o *Observer) server(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) {
	if state.server == nil {
		state.server = state.via.Server(g.Addr, state.password.Reveal())
	}
	info, err := state.server.Observe(ctx)
	if err != nil {
		s.Answer, s.Err = err.Error(), err
		return
	}
	info.Master = fleet.Unalias(g.Servers, info.Master)
	if !s.Unmoved { // an unmoved instance gets only read-only commands
		o.stream(ctx, g, state, &info)
	}
	if s.Facts.Site != nil {
		o.siteSelf(ctx, &g, state, s.Facts.Site)
	}
	state.past.lag(o.Now(), &info)
	info.Refuses = state.past.refuses(o.Now(), &info)
	s.Info, s.Full = &info, state.past.checkMemory(o.Now(), &info)
	s.FullAt = state.past.at
	s.RejectsWrites = state.rejected.persist(o.Now(), &info)
	if emptyAOF(&info) {
		s.EmptyMark = o.emptyFingerprint(ctx, g, state)
	}
	if state.rewrite.master != info.Master { // persist the new role, whatever assigned it
		state.rewrite.master, state.rewrite.at = info.Master, time.Time{}
	}
	s.RewriteError, s.WriteRefused = state.rewrite.failure, state.writeRefused
	if s.ProbeSeen, err = o.readProbe(ctx, g, state, &info); err != nil {
		s.Answer, s.Err, s.Info = err.Error(), err, nil
		return
	}
	s.Facts.Redis = &converge.Redis{
		Role: info.Role, LinkUp: info.LinkUp, LinkDownFor: info.LinkDownFor, Priority: info.ReplicaPriority,
		AOF: info.AOF, Loading: info.Loading, ProbeSeen: s.ProbeSeen, WriteTried: state.writeRefused,
		RefusesWrites: info.RefusesWrites(), Empty: info.Keys == 0,
		Master: info.Master, DiskError: info.AOF && !info.AOFOK || !info.SaveOK,
		RewriteDue: state.rewrite.at.IsZero() || o.Now().Sub(state.rewrite.at) >= rewriteInterval ||
			state.rewrite.file != o.fingerprintConf(g.ID),
	}
	s.Facts.Redis.SharedBase = o.sharedBase(g, state, &info)
	s.Facts.Redis.AOFIsGone = o.aofIsGone(g, state, &info)
	s.Facts.Redis.AOFErrorIsStale = state.aofErrorIsStale(&info)
	if !info.AOF && g.Config.Persistent() {
		s.Facts.Disk, _ = o.Disk(g, converge.Memory{}) // detects a start from a snapshot
	}
	if s.Facts.Memory.RaisePriority && info.Role == fleet.RoleReplica && info.LinkUp && !s.Facts.Detached() {
		s.Facts.Redis.CaughtUp = state.caughtUp(ctx, info)
	}
	o.watchSkips(ctx, g, state, s)
	s.EngineBugs = o.watchEngineBugs(ctx, g, state, &info)
	s.Facts.Redis.AwaitsModules = g.AwaitsModules > s.Facts.Memory.Restarted
	if (s.Facts.Redis.Skipped || s.Facts.Redis.AwaitsModules) && g.Cluster != nil {
		live, _ := state.server.ConfigGet(ctx, "cluster-replica-no-failover") // after an error, barring it again is harmless
		s.Facts.Redis.Electable = live["cluster-replica-no-failover"] != "yes"
	}
	s.Facts.Redis.CutOff = g.Upgrade > s.Facts.Memory.Restarted && o.cutOff(ctx, g, state, info)
	o.watchSyncs(ctx, g, state, s)
	s.LacksKeys = !s.Facts.Detached() && o.lacksKeys(ctx, state, &info)
	s.Facts.Redis.Stranded = !s.Facts.Detached() && o.stranded(ctx, g, state, s.Facts)
	if s.Facts.Redis.RewriteDue && !info.Loading {
		s.FileLineage = o.fileLineage(g)
	}
	s.Probes = state.probes.poll(ctx, state.via, o.Now(), g, state.password)
	if err := o.cluster(ctx, g, state, s); err != nil {
		s.Answer, s.Err, s.Info, s.Facts.Redis = err.Error(), err, nil, nil
	}
}

// probeKey reads the probe key during bootstrap, and afterwards until it is deleted.
func (o *Observer) probeKey(ctx context.Context, g fleet.InstanceGoal, s *instanceState) string {
	if g.Seed == nil && s.probeClear {
		return ""
	}
	value, found, err := s.server.Get(ctx, g.ProbeKey())
	if err != nil {
		return ""
	}
	s.probeClear = g.Seed == nil && !found
	return value
}

func (o *Observer) sentinel(ctx context.Context, g fleet.InstanceGoal, state *instanceState, s *Seen) {
	if state.open != g.Monitor.Open { // the client's login depends on it
		state.close()
		state.open = g.Monitor.Open
	}
	if state.sentinel == nil {
		state.sentinel = state.via.Sentinel(g.Addr, g.SentinelPassword(state.password.Reveal()))
	}
	info, err := state.sentinel.Observe(ctx, g.Monitor.MasterName, true)
	if err != nil {
		s.Answer, s.Err = err.Error(), err
		return
	}
	lacksPassword := !info.Report.PasswordOK
	if g.Monitor.AcceptsAnyone() {
		info.Report.PasswordOK = true // no password is expected
	}
	info.WasDown = state.past.wasDown(o.Now(), &info.Report)
	s.Sentinel = &info
	peers, reached := map[string]bool{}, map[string]bool{}
	for _, p := range info.Report.Peers {
		peers[p.ID] = true
		reached[p.ID] = p.Reached && !strings.Contains(p.Flags, "down") && !strings.Contains(p.Flags, "disconnected")
	}
	s.Facts.Sentinel = &converge.Sentinel{Peers: peers, Reached: reached, Master: info.Report.Master, WaitsFor: info.WaitsFor(),
		Replaces: strings.Contains(info.Report.MasterFlags, "o_down") && !info.Report.Tilt, LacksPassword: lacksPassword}
	s.Facts.Sentinel.FailsOver = info.Master.Has("failover_in_progress") && info.WaitsFor() == (fleet.Addr{})
	if converge.Strangers(&g, s.Facts.Sentinel) {
		s.Facts.Listening = o.listening(ctx, g.Addr, g.Sentinels)
	}
}

// isOwn reports whether a host in the goal stands for this node. Without announce_hostname, a name in the goal is the
// one that the node was adopted with. As with a configured name, inspectPort checks where it resolves to.
func (o *Observer) isOwn(host string) bool {
	_, notAddress := netip.ParseAddr(host)
	return host == fleet.Host(o.Address) || host == fleet.Host(o.Hostname) || o.Hostname == "" && notAddress != nil
}

// addresses adds the facts needed if the node, goal and files disagree on addresses.
func (o *Observer) addresses(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *Seen) {
	if o.Address != "" && !o.isOwn(g.Addr.Host) {
		s.Facts.Elsewhere = o.Address
		s.Facts.Stranger = g.Kind == fleet.KindRedis && o.acceptsWithoutPassword(ctx, g.Addr)
	}
	if s.Facts.Memory.Renumbering.Ambiguous(&g) {
		s.Facts.Servers = queryServers(ctx, o.Via(g), g, password.Reveal())
	}
}

// acceptsWithoutPassword reports whether a server at addr responds without a password. Sentinels and probes mistake
// it for the previous server at that address.
func (o *Observer) acceptsWithoutPassword(ctx context.Context, addr fleet.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return o.redis().Probe(ctx, addr, "") == nil
}
