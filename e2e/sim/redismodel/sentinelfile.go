package redismodel

import (
	"fmt"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// load reads sentinel.conf, and fails if Sentinel would reject it (S3).
func (s *sentinel) load() error {
	file := s.conf.file
	state, err := redisconf.ReadSentinelState(file)
	if err != nil {
		return fmt.Errorf("fatal config file error: %w", err)
	}
	s.myID, s.epoch = state.MyID, state.CurrentEpoch
	if s.myID == "" {
		s.myID = s.p.hex40()
	}
	s.announce = fleet.Addr{Host: s.conf.get("sentinel announce-ip", s.p.addr.Host), Port: s.conf.number("sentinel announce-port", s.p.addr.Port)}
	s.peerUser, s.peerPassword = s.conf.get("sentinel sentinel-user", ""), s.conf.get("sentinel sentinel-pass", "")
	for _, m := range state.Masters {
		s.masters = append(s.masters, s.loadMaster(file, m))
	}
	return nil
}

func (s *sentinel) loadMaster(file *redisconf.File, from redisconf.MonitoredMaster) *monitored {
	m := s.newMaster(from.Name, from.Addr, from.Quorum)
	m.configEpoch, m.votedEpoch = from.ConfigEpoch, from.LeaderEpoch
	s.epoch = max(s.epoch, m.configEpoch)
	millis := func(name string, otherwise time.Duration) time.Duration {
		if text, found := perMaster(file, name, m.name); found {
			return time.Duration(atoi(text)) * time.Millisecond
		}
		return otherwise
	}
	m.downAfter = millis("down-after-milliseconds", m.downAfter)
	m.failoverTimeout = millis("failover-timeout", m.failoverTimeout)
	m.rebootDownAfter = millis("master-reboot-down-after-period", 0)
	if text, found := perMaster(file, "parallel-syncs", m.name); found {
		m.parallelSyncs = atoi(text)
	}
	m.user, _ = perMaster(file, "auth-user", m.name)
	m.password, _ = perMaster(file, "auth-pass", m.name)
	for _, args := range file.Get("sentinel rename-command") {
		if len(args) == 3 && args[0] == m.name {
			m.renameCommand(args[1], args[2])
		}
	}
	for _, addr := range from.KnownReplicas {
		if byAddr(m.replicas, addr) == nil {
			m.replicas = append(m.replicas, s.newMonitored(roleReplica, addr, m))
		}
	}
	for _, known := range from.KnownSentinels {
		peer := s.newMonitored(rolePeer, known.Addr, m)
		peer.runID = known.ID
		m.peers = append(m.peers, peer)
	}
	return m
}

func (s *sentinel) newMaster(name string, addr fleet.Addr, quorum int) *monitored {
	m := s.newMonitored(roleMaster, addr, nil)
	m.name, m.quorum, m.renamed = name, quorum, map[string]string{}
	m.downAfter, m.failoverTimeout, m.parallelSyncs = 30*time.Second, 180*time.Second, 1
	return m
}

// perMaster returns the last value of a directive for one master.
func perMaster(file *redisconf.File, name, master string) (text string, found bool) {
	for _, args := range file.Get("sentinel " + name) {
		if len(args) == 2 && args[0] == master {
			text, found = args[1], true
		}
	}
	return text, found
}

// stateLines are the directives that each flush replaces.
var stateLines = []string{"monitor", "down-after-milliseconds", "failover-timeout", "parallel-syncs", "auth-pass", "auth-user",
	"master-reboot-down-after-period", "config-epoch", "leader-epoch", "known-replica", "known-sentinel", "current-epoch", "myid",
	"rename-command"}

// flush saves the state to sentinel.conf (promise sentinel-state-kept). As in Sentinel, write
// errors are only logged.
func (s *sentinel) flush() {
	c, err := readConf(&s.p.w.disk, s.conf.path)
	if err == nil {
		s.write(c.file)
		err = s.p.w.disk.replace(c.path, c.file.Bytes())
	}
	if err != nil {
		s.p.w.trace(s.p.name, "was not able to save the new configuration on disk: %v", err)
	}
}

func (s *sentinel) write(file *redisconf.File) {
	for _, name := range stateLines {
		file.Remove("sentinel " + name)
	}
	for _, line := range [][2]string{{"sentinel sentinel-user", s.peerUser}, {"sentinel sentinel-pass", s.peerPassword}} {
		if line[1] == "" {
			file.Remove(line[0])
		} else {
			file.Set(line[0], line[1])
		}
	}
	s.users.rewrite(file)
	file.Add("sentinel myid", s.myID)
	for _, m := range s.masters {
		m.write(file)
	}
	file.Add("sentinel current-epoch", strconv.FormatUint(s.epoch, 10))
}

func (mo *monitored) write(file *redisconf.File) {
	now := mo.current()
	number := func(name string, v, otherwise int64) {
		if v != otherwise {
			file.Add("sentinel "+name, mo.name, strconv.FormatInt(v, 10))
		}
	}
	file.Add("sentinel monitor", mo.name, now.Host, strconv.Itoa(now.Port), strconv.Itoa(mo.quorum))
	number("down-after-milliseconds", mo.downAfter.Milliseconds(), 30000)
	number("failover-timeout", mo.failoverTimeout.Milliseconds(), 180000)
	number("parallel-syncs", int64(mo.parallelSyncs), 1)
	if mo.password != "" {
		file.Add("sentinel auth-pass", mo.name, mo.password)
	}
	if mo.user != "" {
		file.Add("sentinel auth-user", mo.name, mo.user)
	}
	number("master-reboot-down-after-period", mo.rebootDownAfter.Milliseconds(), 0)
	file.Add("sentinel config-epoch", mo.name, strconv.FormatUint(mo.configEpoch, 10))
	file.Add("sentinel leader-epoch", mo.name, strconv.FormatUint(mo.votedEpoch, 10))
	for _, name := range sortedKeys(mo.renamed) {
		file.Add("sentinel rename-command", mo.name, name, mo.renamed[name])
	}
	for _, r := range mo.replicas {
		addr := r.addr
		if addr == now { // list the old master instead of the promoted replica
			addr = mo.addr
		}
		file.Add("sentinel known-replica", mo.name, addr.Host, strconv.Itoa(addr.Port))
	}
	for _, peer := range mo.peers {
		if peer.runID != "" {
			file.Add("sentinel known-sentinel", mo.name, peer.addr.Host, strconv.Itoa(peer.addr.Port), peer.runID)
		}
	}
}
