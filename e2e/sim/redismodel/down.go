package redismodel

import (
	"strconv"
	"time"
)

// checkSDown updates whether an instance is subjectively down.
func (s *sentinel) checkSDown(i *monitored) {
	now := time.Now()
	downAfter := i.group().downAfter
	var silent time.Duration
	if !i.pingWaits.IsZero() {
		silent = now.Sub(i.pingWaits)
	} else if i.disconnected {
		silent = now.Sub(i.lastGood)
	}
	if i.cc != nil && now.Sub(i.ccSince) > minReconnect && !i.pingWaits.IsZero() &&
		now.Sub(i.pingWaits) > downAfter/2 && now.Sub(i.lastPong) > downAfter/2 {
		i.closeConn(i.cc)
	}
	if i.pc != nil && now.Sub(i.pcSince) > minReconnect && now.Sub(i.pcHeard) > 3*publishPeriod {
		i.closeConn(i.pc)
	}
	wrongRole := i.kind == roleMaster && i.reported == roleReplica && now.Sub(i.reportedAt) > downAfter+2*infoPeriod
	reloading := i.rebooted && now.Sub(i.rebootSince) > i.rebootDownAfter
	switch down := silent > downAfter || wrongRole || reloading; {
	case down && !i.sDown:
		i.sDown, i.sDownSince = true, now
		s.event("+sdown", i, "")
	case !down && i.sDown:
		i.sDown = false
		s.event("-sdown", i, "")
	}
}

// checkODown updates whether a master is objectively down.
func (s *sentinel) checkODown(m *monitored) {
	down := false
	if m.sDown {
		n := 1
		for _, peer := range m.peers {
			if peer.saysDown {
				n++
			}
		}
		down = n >= m.quorum
	}
	switch {
	case down && !m.oDown:
		m.oDown, m.oDownSince = true, time.Now()
		s.event("+odown", m, "")
	case !down && m.oDown:
		m.oDown = false
		s.event("-odown", m, "")
	}
}

// askPeers sends is-master-down-by-addr for a master in SDOWN. During a failover, this also
// requests votes.
func (s *sentinel) askPeers(m *monitored, force bool) {
	now := time.Now()
	for _, peer := range m.peers {
		age := now.Sub(peer.answeredAt)
		if age > 5*askPeriod {
			peer.saysDown, peer.leader = false, ""
		}
		if !m.sDown || peer.disconnected || !force && age < askPeriod {
			continue
		}
		who := "*"
		if m.phase > phaseNone {
			who = s.myID
		}
		peer.send(func(v value) { s.handlePeerReply(peer, v) }, "SENTINEL", "is-master-down-by-addr",
			m.addr.Host, strconv.Itoa(m.addr.Port), strconv.FormatUint(s.epoch, 10), who)
	}
}

func (s *sentinel) handlePeerReply(peer *monitored, v value) {
	if v.kind != array || len(v.list) != 3 {
		return
	}
	peer.answeredAt = time.Now()
	peer.saysDown = v.list[0].num == 1
	if leader := v.list[1].text; leader != "*" {
		peer.leader, peer.leaderEpoch = leader, uint64(v.list[2].num)
	}
}
