//go:build long

package page

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// go-redis would log every attempt to reach a down master. Its logger is global and unsynchronized.
func init() { logging.Disable() } //nolint:gochecknoinits // as above

// writeInterval is the pause between two writes, and writeSlack what that and a busy host can add to a measured outage.
const writeInterval, writeSlack = 10 * time.Millisecond, 200 * time.Millisecond

// writingClient writes one key to all servers of a group or shard, so it finds a new master as soon as any client can.
type writingClient struct {
	mu sync.Mutex
	// last is the time of the last acknowledged write, and longest the longest time between two of them.
	last    time.Time
	longest time.Duration
}

func (s *site) connect(group string, addr fleet.Addr) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: s.Run("credentials", "show", group),
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1000}) // a pool stops dialing after as many failures as its size
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// startWriting returns once the agents have had time to see the writes.
func (s *site) startWriting(group, key string, master *fleet.MasterStatus, replicas []fleet.ReplicaStatus) *writingClient {
	w, addrs := &writingClient{}, []fleet.Addr{master.Addr}
	for _, r := range replicas {
		addrs = append(addrs, r.Addr)
	}
	var writers sync.WaitGroup
	s.t.Cleanup(writers.Wait)
	for _, addr := range addrs {
		c := s.connect(group, addr)
		writers.Go(func() { w.write(s.t.Context(), c, key) })
	}
	time.Sleep(2500 * time.Millisecond)
	w.outage()
	return w
}

func (w *writingClient) write(ctx context.Context, c *goredis.Client, key string) {
	for ; ctx.Err() == nil; time.Sleep(writeInterval) {
		if c.Incr(ctx, key).Err() != nil {
			continue
		}
		w.mu.Lock()
		if !w.last.IsZero() {
			w.longest = max(w.longest, time.Since(w.last))
		}
		w.last = time.Now()
		w.mu.Unlock()
	}
}

// outage returns the longest time without a write since the previous call.
func (w *writingClient) outage() (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, w.longest = w.longest, 0
	return longest
}

// checkOutage checks that a row began at about the time of the fault, and that its bounds include the client's outage.
func (s *site) checkOutage(row string, fault time.Time, w *writingClient) {
	s.t.Helper()
	const bounds = `(?:after|refused for) (?:at most|([\d.]+) to) ([\d.]+) s`
	s.Await("new RegExp(" + pagetest.Quote(bounds) + ").test(document.querySelector(" + pagetest.Quote(row) + ")?.innerText)")
	text, measured := s.Text(row), w.outage()
	shown := regexp.MustCompile(bounds).FindStringSubmatch(text)
	least, _ := strconv.ParseFloat(shown[1], 64)
	most, _ := strconv.ParseFloat(shown[2], 64)
	s.t.Logf("the client could not write for %s; the page shows: %q", measured.Round(time.Millisecond), text)
	const widest = 6 // seconds
	if measured.Seconds() < least || (measured-writeSlack).Seconds() > most || most > measured.Seconds()+widest {
		s.t.Errorf("the client could not write for %s, but the page shows: %s", measured, text)
	}
	s.checkTime(row, fault)
}

// checkTime waits until the first time in an element is within a few polls of want. Later observations can correct it.
func (s *site) checkTime(element string, want time.Time) {
	s.t.Helper()
	s.Await(fmt.Sprintf("Math.abs(Date.parse(document.querySelector(%s)?.dateTime) - %d) < 3000",
		pagetest.Quote(element+" time"), want.UnixMilli()))
}
