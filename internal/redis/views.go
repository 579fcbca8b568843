package redis

import (
	"errors"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// ServerView converts the result of Server.Observe for m to the form that decisions use.
func ServerView(m fleet.Member, in Info, err error) fence.ServerView {
	v := fence.ServerView{Node: m.Node, Addr: m.Addr, ID: m.ID, Alias: m.Alias, Answered: err == nil}
	if err != nil {
		v.Error, v.Gone = err.Error(), errors.Is(err, syscall.ECONNREFUSED)
		return v
	}
	v.Role = in.Role
	v.Ending = in.Ending
	v.Keys = in.Keys
	v.BacklogStart = in.BacklogStart
	v.Loading = in.Loading
	v.Priority = in.ReplicaPriority
	v.Master, v.LinkUp, v.LinkDownFor, v.Skipped = in.Master, in.LinkUp, in.LinkDownFor, in.Skipped > 0
	v.ReplID, v.ReplID2, v.Offset, v.SecondOffset = in.ReplID, in.ReplID2, in.Offset, in.SecondOffset
	return v
}

// SentinelView converts the result of SentinelClient.Observe for m to the form that decisions use.
// It leaves out the fields that concern a starting instance.
func SentinelView(m fleet.Member, in View, err error) fence.SentinelView {
	if err != nil {
		return fence.SentinelView{Node: m.Node, Addr: m.Addr, ID: m.ID, Error: err.Error()}
	}
	reached, _ := in.Master.Reached()
	v := fence.SentinelView{
		Node: m.Node, Addr: m.Addr, ID: m.ID, MyID: in.Report.MyID, Answered: true, Uptime: in.Uptime, Tilt: in.Tilt(),
		Names: in.Report.Master, Epoch: in.Report.ConfigEpoch, Flags: in.Report.MasterFlags, FailoverState: in.Master.FailoverState,
		// During a failover, the master entry still describes the old master.
		Silence: in.Master.LastAnswer, Heard: reached && in.Master.Addr == in.Report.Master,
		DownAfter: in.Master.DownAfter, FailoverTimeout: in.Master.FailoverTimeout, Quorum: in.Master.Quorum,
		Usable: in.Report.Usable, CKQuorum: in.Report.CKQuorum, Entries: in.Report.Replicas, Peers: in.Report.Peers,
		Knows: make(map[fleet.Addr]fence.Known, len(in.Replicas)),
	}
	for _, r := range in.Report.Replicas {
		v.Replicas = append(v.Replicas, r.Addr)
		if !strings.Contains(r.Flags, "down") {
			v.Alive = append(v.Alive, r.Addr)
		}
		if r.Promotable {
			v.Promotable = append(v.Promotable, r.Addr)
		}
	}
	for _, r := range in.Replicas {
		v.Knows[r.Addr] = fence.Known{Priority: r.Priority, Offset: r.Offset, InfoAge: r.InfoAge}
		if r.WouldDemote() {
			v.WouldDemote = append(v.WouldDemote, r.Addr)
		}
	}
	return v
}
