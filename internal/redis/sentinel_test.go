package redis_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// downAfter is long enough that CPU contention never causes s_down.
const downAfter = 30 * time.Second

// soonDown is the down-after time for tests that wait for s_down.
const soonDown = 300 * time.Millisecond

// pollsSoon returns the directive that overrides downAfter with soonDown.
func pollsSoon() string {
	return fmt.Sprintf("sentinel down-after-milliseconds main %d", soonDown.Milliseconds())
}

// id returns the myid of sentinel n.
func id(n int) string { return fmt.Sprintf("%040x", 0xabc0+n) }

// sentinel starts a sentinel that monitors master as "main".
func sentinel(t *testing.T, n int, master fleet.Addr, lines ...string) *process {
	t.Helper()
	addr := freeAddr(t)
	return launch(t, "redis-sentinel", addr, append([]string{
		"requirepass " + password,
		"sentinel sentinel-pass " + password,
		"sentinel myid " + id(n),
		"sentinel announce-ip " + addr.Host,
		fmt.Sprintf("sentinel announce-port %d", addr.Port),
		fmt.Sprintf("sentinel monitor main %s %d 2", master.Host, master.Port),
		"sentinel auth-pass main " + password,
		fmt.Sprintf("sentinel down-after-milliseconds main %d", downAfter.Milliseconds()),
	}, lines...)...)
}

// knows returns a known-sentinel directive.
func knows(peer fleet.Addr, n int) string {
	return fmt.Sprintf("sentinel known-sentinel main %s %d %s", peer.Host, peer.Port, id(n))
}

func observe(t *testing.T, c *redis.SentinelClient, quorum bool) redis.View {
	t.Helper()
	v, err := c.Observe(t.Context(), "main", quorum)
	errtest.Must(t, err)
	return v
}

// peer finds a sentinel's view of a peer.
func peer(v redis.View, addr fleet.Addr) fleet.SeenInstance {
	for _, p := range v.Report.Peers {
		if p.Addr == addr {
			return p
		}
	}
	return fleet.SeenInstance{}
}

// TestHello checks that Hello makes sentinels discover and reach each other, and changes nothing
// else. The sentinels' own hellos are disabled.
func TestHello(t *testing.T) {
	t.Parallel()
	m := secured(t)
	var all []*process
	var clients []*redis.SentinelClient
	for n := range 3 {
		all = append(all, sentinel(t, n, m.addr, "sentinel rename-command main PUBLISH DISABLED"))
		clients = append(clients, dialSentinel(t, all[n].addr))
	}
	before := make([]redis.View, 3)
	for n, c := range clients {
		before[n] = observe(t, c, false)
	}
	for n, c := range clients {
		for p := range all {
			if p == n {
				continue
			}
			err := c.Hello(t.Context(), redis.Hello{
				Addr: all[p].addr, MyID: id(p), MasterName: "main", Master: m.addr,
			})
			errtest.Must(t, err)
		}
	}
	for n, c := range clients {
		waittest.For(t, waittest.Limit, "every peer has answered", func() bool {
			v := observe(t, c, false)
			for p := range all {
				if p != n && !peer(v, all[p].addr).Reached {
					return false
				}
			}
			return len(v.Report.Peers) == 2
		})
	}
	for n, c := range clients {
		after := observe(t, c, true)
		for p := range all {
			if p != n && peer(after, all[p].addr).ID != id(p) {
				t.Errorf("sentinel %d sees %+v", n, after.Report.Peers)
			}
		}
		if after.Report.CKQuorum != "" || after.Report.Usable != 3 {
			t.Errorf("sentinel %d: %d usable, %s", n, after.Report.Usable, after.Report.CKQuorum)
		}
		ignore := cmpopts.IgnoreFields(fleet.SentinelReport{}, "Peers", "Usable", "Replicas", "MasterFlags", "Tilt")
		if diff := cmp.Diff(before[n].Report, after.Report, ignore); diff != "" {
			t.Errorf("sentinel %d (-before +after):\n%s", n, diff)
		}
		text, err := os.ReadFile(all[n].conf())
		if err != nil || !strings.Contains(string(text), "sentinel current-epoch 0") ||
			!strings.Contains(string(text), "sentinel config-epoch main 0") {
			t.Errorf("sentinel %d: %v\n%s", n, err, text)
		}
	}
}

func TestHelloIsRefused(t *testing.T) {
	t.Parallel()
	c := dialSentinel(t, sentinel(t, 0, freeAddr(t)).addr)
	err := c.Hello(t.Context(), redis.Hello{Addr: fleet.Addr{Host: "a,b", Port: 1}, MyID: id(1), MasterName: "main"})
	if err == nil {
		t.Error("a comma in a host gave no error")
	}
}

// TestReachedIsAnAnswer checks that a seeded peer counts as reached only after it answers a PING
// (hazard S21).
func TestReachedIsAnAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// lines configures the observing sentinel.
		lines []string
		// frozen makes the peer accept connections but never reply.
		frozen bool
		// silent leaves the peer's address without a listener.
		silent bool
		want   bool
	}{
		{name: "a good peer", want: true},
		{name: "a wrong sentinel-pass", lines: []string{"sentinel sentinel-pass wrong"}},
		{name: "a frozen peer", frozen: true},
		{name: "nothing at the address", silent: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := secured(t)
			addr := freeAddr(t)
			if !c.silent {
				p := sentinel(t, 1, m.addr)
				addr = p.addr
				if c.frozen {
					stop(t, p)
				}
			}
			observer := dialSentinel(t, sentinel(t, 0, m.addr, append(c.lines, pollsSoon(), knows(addr, 1))...).addr)
			if c.want {
				waittest.For(t, waittest.Limit, "the peer is reached", func() bool { return peer(observe(t, observer, false), addr).Reached })
			}
			// The result must hold at every poll over two PING periods.
			polled := 0
			for end := time.Now().Add(2 * soonDown); time.Now().Before(end); polled++ {
				v := observe(t, observer, false)
				if peer(v, addr).Reached == c.want {
					continue
				}
				// A sentinel preempted between computing the two ages reports a wrong result once,
				// so poll again.
				if v := observe(t, observer, false); peer(v, addr).Reached != c.want {
					t.Fatalf("look %d: %+v", polled, v.Report.Peers)
				}
			}
			t.Logf("%d looks", polled)
			usable := map[bool]int{true: 2, false: 1}[c.want]
			waittest.For(t, waittest.Limit, "flags, CKQUORUM and the usable ones say the same", func() bool {
				v := observe(t, observer, true)
				down := strings.Contains(peer(v, addr).Flags, "s_down")
				return down != c.want && v.Report.Usable == usable && (v.Report.CKQuorum == "") == c.want
			})
		})
	}
}

// TestReachedAfterThaw checks that a peer is reached once it answers, and stays reached after it
// dies and is flagged s_down.
func TestReachedAfterThaw(t *testing.T) {
	t.Parallel()
	m := secured(t)
	p := sentinel(t, 1, m.addr)
	stop(t, p)
	observer := dialSentinel(t, sentinel(t, 0, m.addr, pollsSoon(), knows(p.addr, 1)).addr)
	if v := observe(t, observer, false); peer(v, p.addr).Reached {
		t.Errorf("a frozen peer is reached: %+v", v.Report.Peers)
	}
	cont(t, p)
	waittest.For(t, waittest.Limit, "the peer is reached", func() bool { return peer(observe(t, observer, false), p.addr).Reached })
	p.kill()
	waittest.For(t, waittest.Limit, "the peer is down", func() bool {
		return strings.Contains(peer(observe(t, observer, false), p.addr).Flags, "s_down")
	})
	if v := observe(t, observer, false); !peer(v, p.addr).Reached {
		t.Errorf("it had answered since the start: %+v", v.Report.Peers)
	}
}

//suite:engines
func TestSentinelObserve(t *testing.T) {
	t.Parallel()
	m := secured(t)
	r := replicaOf(t, m)
	none := replicaOf(t, m, "replica-priority 0")
	s := sentinel(t, 0, m.addr,
		fmt.Sprintf("sentinel known-replica main %s %d", r.addr.Host, r.addr.Port),
		fmt.Sprintf("sentinel known-replica main %s %d", none.addr.Host, none.addr.Port))
	c := dialSentinel(t, s.addr)
	var v redis.View
	waittest.For(t, waittest.Limit, "INFO of both replicas is there", func() bool {
		v = observe(t, c, true)
		return len(v.Replicas) == 2 && v.Replicas[0].LinkUp && v.Replicas[1].LinkUp && len(v.Master.RunID) == 40 &&
			v.Report.Replicas[0].Reached && v.Report.Replicas[1].Reached && !v.Report.Tilt
	})
	want := fleet.SentinelReport{
		Version: enginetest.Installed(t).Version.String(), MyID: id(0), Monitored: []string{"main"}, Master: m.addr,
		MasterFlags: "master", Quorum: 2, Usable: 1, PasswordOK: true,
		Replicas: []fleet.SeenInstance{
			{Addr: r.addr, Flags: "slave", Reached: true, Promotable: true, Priority: 100},
			{Addr: none.addr, Flags: "slave", Reached: true, Priority: 0},
		},
		CKQuorum: v.Report.CKQuorum,
	}
	byAddr := cmpopts.SortSlices(func(a, b fleet.SeenInstance) bool { return a.Priority > b.Priority })
	if diff := cmp.Diff(want, v.Report, byAddr); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
	if !strings.HasPrefix(v.Report.CKQuorum, "NOQUORUM") {
		t.Errorf("CKQUORUM of one sentinel with quorum 2: %q", v.Report.CKQuorum)
	}
	if v.Master.DownAfter != downAfter || v.Master.NumReplicas != 2 || v.Master.NumSentinels != 0 || len(v.RunID) != 40 {
		t.Errorf("master: %+v", v.Master)
	}
	for _, i := range v.Replicas {
		if i.Master != m.addr || i.LinkDownFor != 0 {
			t.Errorf("replica: %+v", i)
		}
	}
}

func TestSentinelCalls(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	c := dialSentinel(t, sentinel(t, 0, m.addr).addr)
	if got, err := c.GetMasterAddr(ctx, "main"); got != m.addr || err != nil {
		t.Errorf("master's address: %v, %v", got, err)
	}
	if got, err := c.Master(ctx, "main"); got.Addr != m.addr || got.Quorum != 2 || err != nil {
		t.Errorf("master: %+v, %v", got, err)
	}
	if got, err := c.Sentinels(ctx, "main"); len(got) != 0 || err != nil {
		t.Errorf("sentinels: %v, %v", got, err)
	}
	if err := c.Failover(ctx, "main"); !errors.Is(err, redis.ErrNoGoodReplica) {
		t.Errorf("failover without a replica: %v", err)
	}
	_, err := c.GetMasterAddr(ctx, "other")
	_, err2 := c.Master(ctx, "other")
	_, err3 := c.Replicas(ctx, "other")
	for _, err := range []error{err, err2, err3, c.Failover(ctx, "other")} {
		if !errors.Is(err, redis.ErrNoMaster) {
			t.Errorf("a master that it does not watch: %v", err)
		}
	}
	v, err := c.Observe(ctx, "other", true)
	if err != nil || v.Report.Master != (fleet.Addr{}) || !cmp.Equal(v.Report.Monitored, []string{"main"}) {
		t.Errorf("observe of a master that it does not watch: %+v, %v", v, err)
	}
}

func TestFailover(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	r := replicaOf(t, m)
	c := dialSentinel(t, sentinel(t, 0, m.addr,
		fmt.Sprintf("sentinel known-replica main %s %d", r.addr.Host, r.addr.Port)).addr)
	waittest.For(t, waittest.Limit, "the replica can be promoted", func() bool {
		v := observe(t, c, false)
		return len(v.Report.Replicas) == 1 && v.Report.Replicas[0].Promotable
	})
	stop(t, r) // the failover waits for it
	errtest.Must(t, c.Failover(ctx, "main"))
	if err := c.Failover(ctx, "main"); !errors.Is(err, redis.ErrInProgress) {
		t.Errorf("a second request: %v", err)
	}
	if v := observe(t, c, false); v.Master.FailoverState == "" {
		t.Errorf("during a failover: %+v", v.Master)
	}
	cont(t, r)
	waittest.For(t, waittest.Limit, "the replica is the master", func() bool {
		v := observe(t, c, false)
		return v.Report.Master == r.addr && v.Report.ConfigEpoch == 1
	})
}

// TestHelloLeadsToTheMaster checks that an isolated sentinel monitoring a dead master learns the
// new master once Hello introduces a peer.
func TestHelloLeadsToTheMaster(t *testing.T) {
	t.Parallel()
	m := secured(t)
	r := replicaOf(t, m)
	old := sentinel(t, 0, m.addr, fmt.Sprintf("sentinel known-replica main %s %d", r.addr.Host, r.addr.Port))
	c := dialSentinel(t, old.addr)
	waittest.For(t, waittest.Limit, "the replica can be promoted", func() bool {
		v := observe(t, c, false)
		return len(v.Report.Replicas) == 1 && v.Report.Replicas[0].Promotable
	})
	errtest.Must(t, c.Failover(t.Context(), "main"))
	waittest.For(t, waittest.Limit, "the replica is the master", func() bool { return observe(t, c, false).Report.Master == r.addr })
	m.kill()
	late := dialSentinel(t, sentinel(t, 1, m.addr).addr)
	if v := observe(t, late, false); v.Report.Master != m.addr || len(v.Report.Peers) > 0 {
		t.Fatalf("the late one begins with %+v", v.Report)
	}
	err := late.Hello(t.Context(), redis.Hello{Addr: old.addr, MyID: id(0), MasterName: "main", Master: m.addr})
	errtest.Must(t, err)
	waittest.For(t, waittest.Limit, "the late one names the master", func() bool {
		v := observe(t, late, false)
		return v.Report.Master == r.addr && v.Report.ConfigEpoch == 1
	})
	waittest.For(t, waittest.Limit, "the other one knows it", func() bool { return len(observe(t, c, false).Report.Peers) == 1 })
}

func TestSentinelPassword(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	open := launch(t, "redis-sentinel", addr, "sentinel monitor main 127.0.0.1 1 1")
	if v := observe(t, dialSentinel(t, open.addr), false); v.Report.PasswordOK {
		t.Error("a sentinel without a password has ours")
	}
	closed := sentinel(t, 0, freeAddr(t))
	c := patient.Sentinel(closed.addr, "wrong")
	defer func() { _ = c.Close() }()
	if _, err := c.Observe(t.Context(), "main", false); !errors.Is(err, redis.ErrAuth) {
		t.Errorf("observe with a wrong password: %v", err)
	}
}

// TestReset checks that Reset drops peers, keeps the master and takes glob patterns literally, and
// that the quorum is set per sentinel (hazards S5, S7).
func TestReset(t *testing.T) {
	t.Parallel()
	m := secured(t)
	a, b := sentinel(t, 0, m.addr), sentinel(t, 1, m.addr)
	c := dialSentinel(t, a.addr)
	hello := redis.Hello{Addr: b.addr, MyID: id(1), MasterName: "main", Master: m.addr}
	errtest.Must(t, c.Hello(t.Context(), hello))
	waittest.For(t, waittest.Limit, "the peer is known", func() bool { return len(observe(t, c, false).Report.Peers) == 1 })
	before := observe(t, c, false)
	b.kill() // or it would announce itself again
	for _, pattern := range []string{"*", "m?in", "[m]ain", "other"} {
		if err := c.Reset(t.Context(), pattern); !errors.Is(err, redis.ErrNoMaster) {
			t.Errorf("RESET of %q gave %v", pattern, err)
		}
	}
	if n := len(observe(t, c, false).Report.Peers); n != 1 {
		t.Fatalf("a pattern was taken for one: %d peers are left", n)
	}
	errtest.Must(t, c.Reset(t.Context(), "main"))
	after := observe(t, c, false)
	if len(after.Report.Peers) != 0 || after.Report.Master != m.addr || after.Report.MyID != before.Report.MyID {
		t.Errorf("after RESET: %+v", after.Report)
	}
	errtest.Must(t, c.SetQuorum(t.Context(), "main", before.Report.Quorum+1))
	if got := observe(t, c, false).Report.Quorum; got != before.Report.Quorum+1 {
		t.Errorf("the quorum is %d", got)
	}
	if err := c.SetQuorum(t.Context(), "other", 1); !errors.Is(err, redis.ErrNoMaster) {
		t.Errorf("SET of another master gave %v", err)
	}
	want := fleet.Monitor{MasterName: "main", Quorum: 1, DownAfter: fleet.Duration(7 * time.Second), FailoverTimeout: fleet.Duration(9 * time.Second), ParallelSyncs: 3}
	errtest.Must(t, c.SetMonitor(t.Context(), want))
	if got := observe(t, c, false).Master; got.Quorum != 1 || got.DownAfter != 7*time.Second || got.FailoverTimeout != 9*time.Second || got.ParallelSyncs != 3 {
		t.Errorf("it has %+v", got)
	}
}

// TestDownloadingClientIsNoReplica covers hazard S28.
func TestDownloadingClientIsNoReplica(t *testing.T) {
	t.Parallel()
	master := secured(t)
	client, err := net.Dial("tcp", master.addr.String())
	errtest.Must(t, err)
	defer client.Close()
	for _, command := range []string{"AUTH " + password, "SYNC"} {
		_, err = fmt.Fprint(client, command, "\r\n")
		errtest.Must(t, err)
		_, err = bufio.NewReader(client).ReadString('\n')
		errtest.Must(t, err)
	}
	s := sentinel(t, 1, master.addr)
	waittest.For(t, waittest.Limit, "the sentinel has recorded the client", func() bool {
		text, _ := os.ReadFile(s.conf())
		return regexp.MustCompile(`known-replica main \S+ 0\n`).Match(text)
	})
	if v := observe(t, dialSentinel(t, s.addr), false); len(v.Replicas)+len(v.Report.Replicas) > 0 {
		t.Errorf("the replicas are %+v", v.Report.Replicas)
	}
}

// TestPollSoon changes a priority just after the sentinel has read it, so its next poll would be ten seconds later.
func TestPollSoon(t *testing.T) {
	t.Parallel()
	m := secured(t)
	r := replicaOf(t, m)
	s := sentinel(t, 0, m.addr, fmt.Sprintf("sentinel known-replica main %s %d", r.addr.Host, r.addr.Port))
	c := dialSentinel(t, s.addr)
	waittest.For(t, waittest.Limit, "the replica's INFO is there", func() bool {
		v := observe(t, c, false)
		return len(v.Replicas) == 1 && v.Replicas[0].LinkUp
	})
	errtest.Must(t, dial(t, r.addr, password).ConfigSet(t.Context(), "replica-priority", "7"))
	errtest.Must(t, c.PollSoon(t.Context()))
	waittest.For(t, 5*time.Second, "it has the new priority", func() bool { return observe(t, c, false).Report.Replicas[0].Priority == 7 })
	raw := goredis.NewClient(&goredis.Options{Addr: s.addr.String(), Password: password, Protocol: 2})
	defer raw.Close()
	if settings := fmt.Sprint(raw.Do(t.Context(), "SENTINEL", "DEBUG").Val()); !strings.Contains(settings, "INFO-PERIOD 10000 ") {
		t.Errorf("the interval was not restored: %s", settings)
	}
}
