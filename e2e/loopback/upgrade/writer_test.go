//go:build long

package upgrade

import (
	"net"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const password = "written-down-in-a-file"

// writer writes new keys to a group.
type writer struct {
	*writetest.Writer
	s                   *site
	group, port, prefix string
	client              *goredis.Client
}

// start returns after the first acknowledged write.
func (w *writer) start(t *testing.T, write writetest.Func) *writer {
	t.Helper()
	t.Cleanup(func() { _ = w.client.Close() })
	w.Writer = writetest.Start(t, w.prefix+":", 25*time.Millisecond, write)
	w.WaitMoreWithin(t, waitLimit, 1)
	return w
}

// lostWrites returns the writes that c does not have.
func lostWrites(t *testing.T, c *goredis.Client, writes writetest.Writes) writetest.Writes {
	t.Helper()
	lost, err := writes.Missing(t.Context(), c)
	errtest.Must(t, err)
	return lost
}

// startWriter writes to address or, if it is empty, to the master that the sentinels name.
func (s *site) startWriter(group, port, address string) *writer {
	s.t.Helper()
	var sentinels []string
	for i := 1; i <= nodes; i++ {
		sentinels = append(sentinels, net.JoinHostPort(s.host(i), "26379"))
	}
	w := &writer{s: s, group: group, port: port, prefix: group}
	if address != "" {
		w.client = goredis.NewClient(&goredis.Options{Addr: address, Password: password, MaxRetries: -1})
	} else {
		w.client = goredis.NewFailoverClient(&goredis.FailoverOptions{
			MasterName: group, SentinelAddrs: sentinels, SentinelPassword: password, Password: password,
			DialTimeout: time.Second, ReadTimeout: time.Second, MaxRetries: -1,
		})
	}
	return w.start(s.t, writetest.Replicated(w.client, nodes-1, 200*time.Millisecond))
}

// checkNothingLost checks that every server has every key.
func (w *writer) checkNothingLost(t *testing.T, when string) {
	t.Helper()
	keys := w.Acknowledged()
	for i := 1; i <= nodes; i++ {
		c := goredis.NewClient(&goredis.Options{Addr: net.JoinHostPort(w.s.host(i), w.port), Password: password, ReadTimeout: replyTimeout})
		lost := lostWrites(t, c, keys)
		_ = c.Close()
		if len(lost) > 0 {
			t.Errorf("%s: n%d lacks %d of the %d keys of group %s that every server had: %v …",
				when, i, len(lost), len(keys), w.group, lost[:min(3, len(lost))])
		}
	}
}

// eventually waits until missing returns "".
func eventually(t *testing.T, limit time.Duration, what string, missing func() string) {
	t.Helper()
	waittest.NoError(t, limit, func() error {
		why := missing()
		return fleettest.Expect(why == "", "%s: %s", what, why)
	})
}
