package redis

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// View is one observation of a sentinel.
type View struct {
	Report fleet.SentinelReport
	RunID  string
	Uptime time.Duration
	// Master is zero if the name is not monitored.
	Master Instance
	// Replicas are the entries behind Report.Replicas, in the same order.
	Replicas []Instance
	// WasDown lists the servers flagged down in the last few seconds. The polling caller sets it.
	WasDown []fleet.Addr
}

// Tilt reports whether the sentinel is in TILT mode, which lasts 30 s after a clock jump or stall
// (hazard S16). Its flags are then stale. Do not send it SENTINEL FAILOVER, which it accepts but
// defers (seen on Redis 7.0.15).
func (v *View) Tilt() bool { return v.Report.Tilt }

// WaitsFor returns the promoted replica if it is down. Until it returns, the sentinel neither ends
// its failover nor votes for another (hazard S22).
func (v *View) WaitsFor() fleet.Addr {
	if v.Master.FailoverState == "reconf_slaves" {
		for i := range v.Replicas {
			if r := &v.Replicas[i]; r.Has("promoted") && r.Has("s_down") {
				return r.Addr
			}
		}
	}
	return fleet.Addr{}
}

// Command indexes in a sentinel observation.
const (
	viewServer = iota
	viewSentinel
	viewMyID
	viewAddr
	viewMaster
	viewReplicas
	viewPeers
	viewACL
	viewCKQuorum
)

func viewCommands(master string, withQuorum bool) [][]any {
	commands := [][]any{
		viewServer:   {"INFO", "server"},
		viewSentinel: {"INFO", "sentinel"},
		viewMyID:     {"SENTINEL", "MYID"},
		viewAddr:     {"SENTINEL", "GET-MASTER-ADDR-BY-NAME", master},
		viewMaster:   {"SENTINEL", "MASTER", master},
		viewReplicas: {"SENTINEL", "REPLICAS", master},
		viewPeers:    {"SENTINEL", "SENTINELS", master},
		viewACL:      {"ACL", "GETUSER", "default"},
	}
	if withQuorum {
		commands = append(commands, command("SENTINEL", "CKQUORUM", master))
	}
	return commands
}

// Observe reads the sentinel's state in one round trip, or two if Instance.Reached is ambiguous. An
// unknown master name is not an error; see Report.Monitored. It sends CKQUORUM only if withQuorum
// is set.
func (s *SentinelClient) Observe(ctx context.Context, master string, withQuorum bool) (View, error) {
	v, sure, err := s.observe(ctx, master, withQuorum)
	if err != nil || sure {
		return v, err
	}
	timer := time.NewTimer(2 * ageTolerance)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return View{}, s.wrapError("SENTINEL", ctx.Err())
	}
	v, _, err = s.observe(ctx, master, withQuorum)
	return v, err
}

func (s *SentinelClient) observe(ctx context.Context, master string, withQuorum bool) (v View, sure bool, err error) {
	replies, err := s.pipeline(ctx, viewCommands(master, withQuorum)...)
	if err != nil {
		return View{}, false, err
	}
	for at, r := range replies {
		if err := s.unexpected(at, r); err != nil {
			return View{}, false, err
		}
	}
	for _, at := range []int{viewServer, viewSentinel} {
		section, _ := replies[at].Text()
		EachInfoLine(section, v.parseField)
	}
	v.Report.MyID, _ = replies[viewMyID].Text()
	acl, _ := replies[viewACL].Slice()
	v.Report.PasswordOK = requiresPassword(acl, s.digest)
	if withQuorum {
		if err := replies[viewCKQuorum].Err(); err != nil {
			v.Report.CKQuorum = err.Error()
		}
	}
	return v, v.parseMaster(replies), nil
}

// unexpected returns a reply's error, except for an unknown master or a failed CKQUORUM, which are
// part of the view.
func (s *SentinelClient) unexpected(at int, r *goredis.Cmd) error {
	err := r.Err()
	if err == nil || errors.Is(err, goredis.Nil) || at == viewCKQuorum {
		return nil
	}
	if err = s.wrapError("SENTINEL", err); errors.Is(err, ErrNoMaster) {
		return nil
	}
	return err
}

// parseField reads one line of INFO.
func (v *View) parseField(key, value string) {
	switch key {
	case "redis_version":
		v.Report.Version = cmp.Or(v.Report.Version, value)
	case "valkey_version":
		v.Report.Version = value
	case "run_id":
		v.RunID = value
	case "uptime_in_seconds":
		v.Uptime = seconds(value)
	case "sentinel_tilt":
		v.Report.Tilt = value == "1"
	default:
		if numbered(key, "master") {
			v.Report.Monitored = append(v.Report.Monitored, monitoredName(value))
		}
	}
}

// monitoredName reads "name=main,status=ok,address=…": a name may hold a comma.
func monitoredName(line string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(line, "name="), ",status=")
	return name
}

// parseMaster parses the master, replicas and peers. sure is false if another poll is needed.
func (v *View) parseMaster(replies []*goredis.Cmd) (sure bool) {
	if addr, err := replies[viewAddr].Slice(); err == nil {
		v.Report.Master = parseAddr(addr)
	}
	if entry, err := replies[viewMaster].Slice(); err == nil {
		v.Master = parseInstance(entry)
	}
	v.Report.ConfigEpoch = v.Master.ConfigEpoch
	v.Report.MasterFlags = v.Master.Flags
	v.Report.Quorum = v.Master.Quorum
	replicas, _ := replies[viewReplicas].Slice()
	v.Replicas = parseReplicas(replicas)
	sure = true
	for n := range v.Replicas {
		seen, ok := seenInstance(&v.Replicas[n])
		seen.Promotable = v.Replicas[n].Promotable(&v.Master)
		seen.Priority, seen.ReportsMaster = v.Replicas[n].Priority, v.Replicas[n].ReportsMaster
		v.Report.Replicas = append(v.Report.Replicas, seen)
		sure = sure && ok
	}
	peers, _ := replies[viewPeers].Slice()
	v.Report.Usable = 1
	for _, peer := range parseInstances(peers) {
		seen, ok := seenInstance(&peer)
		seen.ID = peer.RunID
		v.Report.Peers = append(v.Report.Peers, seen)
		sure = sure && ok
		// As CKQUORUM counts them (sentinel.c, sentinelIsQuorumReachable).
		if !peer.Down() {
			v.Report.Usable++
		}
	}
	return sure
}

func seenInstance(i *Instance) (fleet.SeenInstance, bool) {
	reached, sure := i.Reached()
	return fleet.SeenInstance{Addr: i.Addr, Flags: i.Flags, Reached: reached}, sure
}
