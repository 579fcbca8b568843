//go:build long

package upgrade

import (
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
	prefix string
	client *goredis.Client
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

// eventually waits until missing returns "".
func eventually(t *testing.T, limit time.Duration, what string, missing func() string) {
	t.Helper()
	waittest.NoError(t, limit, func() error {
		why := missing()
		return fleettest.Expect(why == "", "%s: %s", what, why)
	})
}
