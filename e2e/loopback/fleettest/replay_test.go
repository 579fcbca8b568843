//go:build integration || long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// writeProbe writes to all servers continuously, so it finds a new master as soon as any client can.
type writeProbe struct {
	mu sync.Mutex
	// first and last are the times of each server's acknowledgements.
	first, last map[string]time.Time
}

func newWriteProbe(t *testing.T, f *Fleet, key string, servers map[string]fleet.Addr) *writeProbe {
	p := &writeProbe{first: map[string]time.Time{}, last: map[string]time.Time{}}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	t.Cleanup(func() { stop(); all.Wait() })
	for name, addr := range servers {
		c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: f.Password(), MaxRetries: -1, DialerRetries: 1})
		context.AfterFunc(ctx, func() { _ = c.Close() })
		all.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if c.Incr(ctx, key).Err() == nil {
					p.mu.Lock()
					if p.last[name] = time.Now(); p.first[name].IsZero() {
						p.first[name] = p.last[name]
					}
					p.mu.Unlock()
				}
			}
		})
	}
	waittest.For(t, servingTimeout, "a write is taken", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.last) > 0
	})
	return p
}

// waitOtherMaster waits until a node other than old accepts a write, and returns it.
func (p *writeProbe) waitOtherMaster(t *testing.T, old int) (master int) {
	t.Helper()
	waittest.For(t, failoverTimeout, "another server takes a write", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for node := range p.first {
			if i := nodeNumber(t, node); i != old {
				master = i
			}
		}
		return master != 0
	})
	return master
}

func threeServers(f *Fleet) map[string]fleet.Addr {
	return map[string]fleet.Addr{"n1": addrOf(f, 1), "n2": addrOf(f, 2), "n3": addrOf(f, 3)}
}

// gapTolerance is the slack for the probe's write interval and a busy host.
const gapTolerance = 300 * time.Millisecond

// checkGap checks that the replay's gap matches the probe's, to within two agent polls.
func (p *writeProbe) checkGap(t *testing.T, r replay.Replay) {
	t.Helper()
	p.mu.Lock()
	observed := p.first[r.To].Sub(p.last[r.From])
	p.mu.Unlock()
	g := r.Clients.Gap
	least, maximum := time.Duration(g.LeastMS)*time.Millisecond, time.Duration(g.MostMS)*time.Millisecond
	t.Logf("the client could not write for %s; the replay has %s to %s", observed.Round(time.Millisecond), least, maximum)
	if observed < least-gapTolerance || observed > maximum+gapTolerance || maximum > observed+2*masterPollDelay {
		t.Errorf("the client could not write for %s, and the replay has %s to %s:\n%s", observed, least, maximum, repeatedEvents(r))
	}
}

func repeatedEvents(r replay.Replay) string {
	var b strings.Builder
	for _, s := range r.Steps {
		fmt.Fprintln(&b, s.Offset(), s.Lane, s.Word, s.Text)
	}
	return fmt.Sprint(b.String(), r.Summary, r.Unknown)
}

// waitReplay waits until the latest replay has a gap and steps with these words. It reads only what a
// group token can.
func waitReplay(t *testing.T, f *Fleet, words ...string) (r replay.Replay) {
	t.Helper()
	waittest.NoError(t, failoverTimeout, func() error {
		stored, _, err := f.Client.Get(t.Context(), f.Keys.History("main"))
		events := records.Events(f.Keys, "main", []consul.Entry{stored})
		all := replay.List(events)
		if err != nil || len(all) == 0 {
			return errors.Join(errors.New("no failover is recorded"), err)
		}
		r = replay.Build(f.Name, "main", events, all[len(all)-1], time.Now())
		lacks := slices.ContainsFunc(words, func(want string) bool {
			return !slices.ContainsFunc(r.Steps, func(s replay.Step) bool { return s.Word == want || s.Lane+" "+s.Word == want })
		})
		if !lacks && (r.Clients.Gap != nil || r.Clients.HeldMS != nil && r.Shard > 0) {
			t.Log("\n" + repeatedEvents(r))
			return nil
		}
		return fmt.Errorf("no replay with a gap and %q:\n%s", words, repeatedEvents(r))
	})
	return r
}

// checkElection checks the replay's leader, epoch and votes against the sentinels' logs.
func checkElection(t *testing.T, f *Fleet, r replay.Replay) {
	t.Helper()
	if r.Decided == nil {
		t.Fatalf("no decision was recorded:\n%s", repeatedEvents(r))
	}
	id := regexp.MustCompile(`[0-9a-f]{40}`).FindString(cli(t, f, nodeNumber(t, r.Decided.Sentinel), sentinelPort, "SENTINEL MYID"))
	var voters []string
	for i := 1; i <= 3; i++ {
		node := fmt.Sprintf("n%d", i)
		logs, _ := filepath.Glob(filepath.Join(instanceDir(f, i, fleet.KindSentinel), "*.log"))
		if len(logs) != 1 {
			t.Fatalf("the sentinel on %s has the logs %q", node, logs)
		}
		log := ReadFile(t, logs[0])
		if strings.Contains(log, fmt.Sprintf("+vote-for-leader %s %d\n", id, r.Decided.Epoch)) {
			voters = append(voters, node)
		}
		chose := regexp.MustCompile(`\+selected-slave slave ` + regexp.QuoteMeta(addrOf(f, nodeNumber(t, r.To)).String()))
		if led := chose.MatchString(log); led != (node == r.Decided.Sentinel) {
			t.Errorf("the replay claims that %s decided; the log of %s reports %t of it:\n%s", r.Decided.Sentinel, node, led, log)
		}
	}
	if len(voters) == 0 || !slices.Equal(voters, r.Decided.Votes) {
		t.Errorf("the replay has %+v, and by the logs %q voted so", r.Decided, voters)
	}
}

// TestReplayOfAFrozenMaster checks the replay of Sentinel's own failover and the old master's
// return.
func TestReplayOfAFrozenMaster(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, quickDetection)
	old := f.master(t)
	p := newWriteProbe(t, f, "n", threeServers(f))
	time.Sleep(masterPollDelay)
	if countEvents(t, f, `"kind":"sentinel"`)+countEvents(t, f, `"kind":"trace"`) > 0 {
		t.Errorf("bring-up recorded sentinel or trace events:\n%s", eventLines(t, f))
	}
	signal(t, f, old, fleet.KindRedis, syscall.SIGSTOP)
	r := waitReplay(t, f, "n1 +switch-master", "n2 +switch-master", "n3 +switch-master", "+sdown", "+odown", "+elected-leader", fleet.MarkSilent, fleet.MarkFollows)
	if r.From != node(old) || r.To != fmt.Sprintf("n%d", p.waitOtherMaster(t, old)) {
		t.Errorf("it moved from n%d, and the replay has %+v", old, r.Move)
	}
	checkElection(t, f, r)
	p.checkGap(t, r)
	if r.Decided.Asked || len(r.Decided.Votes) < 2 {
		t.Errorf("decided: %+v", r.Decided)
	}
	waitReplay(t, f, r.From+" "+fleet.MarkFollows) // its agent has killed and restarted it
}
