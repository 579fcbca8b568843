package routing

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// A replica lags once it lacks a write that is older than maxLag, and until it is within inSyncLag again. The gap
	// keeps reads from moving back and forth.
	maxLag, inSyncLag = 3 * time.Second, time.Second
	// maxInitialGap is how many bytes a replica may be behind before its lag has been timed.
	maxInitialGap = 1 << 20
)

// Lag times how long a replica takes to reach an offset of its master.
type Lag struct {
	// The master had replID and offset at the time since.
	replID string
	offset int64
	since  time.Time
	// late is set if the replica has needed more than inSyncLag for that offset.
	late, lagging bool
}

// next updates the lag from the latest polls. Only a poll that finds the replica behind counts, so rare polls do not
// make it lag.
func (l Lag) next(master, replica Server, now time.Time) Lag {
	fresh := Lag{replID: master.ReplID, offset: master.Offset, since: now}
	switch age := replica.SentAt.Sub(l.since); {
	case !master.isMaster():
		return l
	case l.replID != master.ReplID:
		fresh.lagging = master.Offset-replica.Offset > maxInitialGap
	case replica.Offset >= l.offset:
		fresh.lagging = l.lagging && l.late
	default:
		l.late, l.lagging = age > inSyncLag, l.lagging || age > maxLag
		return l
	}
	return fresh
}

// Places says where a group's servers are, as seen from one proxy.
type Places struct {
	// Local is true for the servers in the proxy's zone. It lacks a server if either zone is unknown.
	Local map[fleet.Addr]bool
	// Drained is true for the servers that may go down at any time.
	Drained map[fleet.Addr]bool
}

// PlacesOf returns the places of a route's servers for a proxy in the given zone.
func PlacesOf(route fleet.Route, zone string) Places {
	p := Places{Local: map[fleet.Addr]bool{}, Drained: map[fleet.Addr]bool{}}
	for _, s := range route.Servers {
		if other := route.Zones[s.Node]; other != "" && zone != "" {
			p.Local[s.Addr] = other == zone
		}
		p.Drained[s.Addr] = slices.Contains(route.Drained, s.Node)
	}
	return p
}

// HasLocal reports whether any server is in the proxy's zone.
func (p Places) HasLocal() bool {
	for _, local := range p.Local {
		if local {
			return true
		}
	}
	return false
}

// Nearest returns, for each shard, the servers that should get its reads: local replicas, or else a local master, other
// replicas, or the master. Lagging replicas and drained servers come last. It also returns the next call's lags.
func Nearest(lags map[fleet.Addr]Lag, f Facts, p Places, shards []Shard) (map[fleet.Addr]Lag, [][]fleet.Addr) {
	next, nearest := map[fleet.Addr]Lag{}, make([][]fleet.Addr, len(shards))
	for i, sh := range shards {
		master, byRank := f.server(sh.Master), make([][]fleet.Addr, 16)
		add := func(addr fleet.Addr, isMaster bool) {
			rank := 0
			for _, worse := range []bool{next[addr].lagging, p.Drained[addr], !p.Local[addr], isMaster} {
				if rank *= 2; worse {
					rank++
				}
			}
			byRank[rank] = append(byRank[rank], addr)
		}
		for _, addr := range sh.Replicas {
			next[addr] = lags[addr].next(master, f.server(addr), f.Now)
			add(addr, false)
		}
		if master.isMaster() && !master.Loading {
			add(sh.Master, true)
		}
		if best := slices.IndexFunc(byRank, func(list []fleet.Addr) bool { return list != nil }); best >= 0 {
			nearest[i] = byRank[best]
		}
	}
	return next, nearest
}
