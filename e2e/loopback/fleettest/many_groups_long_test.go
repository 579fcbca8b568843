//go:build long

package fleettest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestChangeManyGroupsLong rolls out a change to many groups. An independent observer checks that
// each server restarts once, one per group at a time, and that all masters switch within one
// window. At full size, its 300 instances keep two cores busy, so it needs an idle or a larger host.
func TestChangeManyGroupsLong(t *testing.T) {
	groups, nodes, maximum, limit := 4, 5, 2, rolloutTimeout
	if !Full() {
		t.Parallel()
	} else {
		groups, nodes, maximum, limit = 50, 30, 10, 12*time.Minute
		// Real nodes each have a disk. On a shared one, the fsyncs of 30 agents stall this process, and so its switchovers.
		t.Setenv("TMPDIR", cmp.Or(os.Getenv("REDFLEET_TMPFS"), os.TempDir())) // .ci/test/suite provides it
	}
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: manySpec(f, groups, nodes, nil)})
	f.startDaemons(nodes)
	masters, next := waitManyServing(t, f, limit), manySpec(f, groups, nodes, fleet.Directives{"databases": {"32"}})

	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	t.Cleanup(func() { stop(); work.Wait() })
	op := operation.New(ulid.Make().String(), "test", time.Now(), fleet.OperationRollout, nil)
	var servers []*manyServer
	load := map[*goredis.Client]*writetest.Writer{}
	for _, g := range next.Groups {
		op.Groups = append(op.Groups, g.Name)
		password := f.PasswordOf(g.Name)
		for _, node := range g.Nodes {
			s := &manyServer{group: g.Name, master: node == masters[g.Name], addr: fleet.Addr{Host: f.Host(nodeNumber(t, node)), Port: g.Port}, password: password}
			servers = append(servers, s)
			work.Go(func() { s.watch(ctx) })
		}
		c := sentinelClient(t, f, g)
		load[c] = startWriters(t, 1, 100*time.Millisecond, c)
	}
	done := application(t, f)
	op.Rollout = fleet.Rollout{Soak: fleet.Duration(time.Second), Deadline: fleet.Duration(rolloutTimeout), MaxUnavailable: maximum,
		MastersTogether: fleet.Duration(time.Minute), Notice: fleet.Duration(2 * time.Second)}
	// All servers share one host, so each restart slows the others.
	op.Rollout.SkipGates = []fleet.Gate{fleet.GateFsync, fleet.GateLatency}
	f.Apply(fleet.SpecRecord{Spec: next})
	submit(t, f, op)
	if op = waitOperation(t, f, op.ID, limit, func(op fleet.Operation) bool { return op.Phase == fleet.OperationDone || op.Halted }); op.Halted || len(op.Windows) != 1 {
		t.Fatalf("%s%s; the windows are %+v", op.Waits, op.Outcome, op.Windows)
	}
	t.Log(op.Outcome)
	waitManyServing(t, f, limit)
	stop()
	work.Wait()

	win := op.Windows[0]
	atOnce, span := summarizeOutages(t, servers, win)
	if atOnce > maximum || win.Switched != groups {
		t.Errorf("%d servers were down at once, and %d masters switched in the window", atOnce, win.Switched)
	}
	acked := 0
	for c, w := range load {
		checkWrites(t, w, c)
		acked += len(w.Acknowledged())
	}
	t.Logf("change kind=many-groups %s groups=%d nodes=%d acked_in_all_groups=%d max_unavailable=%d most_down=%d total_s=%.0f window_span_ms=%d seen_span_ms=%d",
		done(), groups, nodes, acked, maximum, atOnce, op.Since.Sub(op.At).Seconds(), win.Span.Std().Milliseconds(), span.Milliseconds())
}

// manySpec places group main on n1 to n3, and each further group on the next three nodes.
func manySpec(f *Fleet, groups, nodes int, config fleet.Directives) fleet.Spec {
	spec := f.Spec(3, withConfig(config))
	for i := 1; i < groups; i++ {
		spec.Groups = append(spec.Groups, f.Spec(3, func(g *fleet.GroupSpec) {
			withConfig(config)(g)
			g.Name, g.Port, g.Sentinel.Port = fmt.Sprint("g", i), 7000+i, 27000+i
			for n := range g.Nodes {
				g.Nodes[n] = fmt.Sprint("n", (3*i+n)%nodes+1)
			}
		}).Groups[0])
	}
	return spec
}

// waitManyServing waits until each group has been verified, and returns the masters' nodes.
func waitManyServing(t *testing.T, f *Fleet, limit time.Duration) map[string]string {
	t.Helper()
	masters := map[string]string{}
	waittest.NoError(t, limit, func() (err error) {
		for _, a := range assess.Fleet(f.state(t)) {
			if assess.Verified(a) {
				masters[a.Name] = a.Master.Node
			} else if masters[a.Name] == "" {
				err = fmt.Errorf("%s: %s\n%s", a.Name, a.Reason, failingChecks(a))
			}
		}
		return err
	})
	return masters
}

// manyServer is one server as the observer sees it.
type manyServer struct {
	group, password string
	addr            fleet.Addr
	// master is set for an initial master. cut is when it first disconnected its clients, as on
	// demotion.
	master bool
	cut    time.Time
	// outages last from a process's exit until its successor is in sync.
	outages   [][2]time.Time
	databases string
}

// watch records outages by keeping a connection open, so that it misses none.
func (s *manyServer) watch(ctx context.Context) {
	c := redis.DialTimeout(s.addr, s.password, replyTimeout)
	defer func() { _ = c.Close() }()
	var run string
	var lost time.Time
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		line, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.addr.String())
		if err != nil {
			continue
		}
		if info, err := c.Observe(ctx); err == nil && !info.Loading && (info.Role == fleet.RoleMaster || info.LinkUp) {
			if run != "" && run != info.RunID {
				s.outages = append(s.outages, [2]time.Time{lost, time.Now()})
			}
			values, _ := c.ConfigGet(ctx, "databases") // summarizeOutages catches a missing value
			run, s.databases = info.RunID, values["databases"]
			release := context.AfterFunc(ctx, func() { _ = line.Close() })
			_, _ = io.Copy(io.Discard, line)
			release()
			if lost = time.Now(); s.cut.IsZero() {
				s.cut = lost
			}
		}
		_ = line.Close()
	}
}

// summarizeOutages returns the most servers down simultaneously, and the time from the first switchover to
// the last.
func summarizeOutages(t *testing.T, servers []*manyServer, win fleet.Window) (atOnce int, span time.Duration) {
	t.Helper()
	var switched []time.Time
	for _, s := range servers {
		if len(s.outages) != 1 || s.databases != "32" {
			t.Fatalf("%s of %s was down %v, and has %q databases", s.addr, s.group, s.outages, s.databases)
		}
	}
	for _, s := range servers {
		from, to, down := s.outages[0][0], s.outages[0][1], 0
		for _, other := range servers {
			if o := other.outages[0]; !from.Before(o[0]) && from.Before(o[1]) {
				if down++; other != s && other.group == s.group {
					t.Errorf("two servers of %s were down at %s: %s and %s", s.group, from, s.addr, other.addr)
				}
			}
		}
		atOnce = max(atOnce, down)
		switch {
		case !s.master && to.After(win.Opens):
			t.Errorf("the replica %s was back at %s, after the window had opened: %+v", s.addr, to, win)
		case s.master && (s.cut.Before(win.Opens) || s.cut.After(win.Closes) || !s.cut.Before(from)):
			t.Errorf("the master %s ended its clients at %s, and itself at %s; the window is %+v", s.addr, s.cut, from, win)
		case s.master:
			switched = append(switched, s.cut)
		}
	}
	if len(switched) == 0 {
		return atOnce, 0
	}
	return atOnce, slices.MaxFunc(switched, time.Time.Compare).Sub(slices.MinFunc(switched, time.Time.Compare))
}
