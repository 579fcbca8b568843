//go:build integration || long

package switchover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestProxiesAreNotifiedFirst checks that the master is paused only after a responsive proxy stops
// writing, that a silent proxy delays this only briefly, and that proxies resume if the switchover
// fails.
func TestProxiesAreNotifiedFirst(t *testing.T) {
	t.Parallel()
	g := newPatientGroup(t)
	var messages []string
	var o Options
	o = g.options(func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l != LabelPause || at != effect.Before {
			return nil
		}
		master := redis.Dial(o.Master.Addr, o.Password.Reveal())
		defer master.Close()
		if n, err := master.Proxies(ctx); n != 1 {
			t.Errorf("%d proxies may write when the master is paused: %v", n, err)
		}
		return errors.New("cut")
	})
	o.Progress = func(format string, args ...any) { messages = append(messages, fmt.Sprintf(format, args...)) }
	attend := func() *redis.Presence {
		p, err := redis.Network{}.Attend(t.Context(), o.Master.Addr, o.Password.Reveal())
		errtest.Must(t, err)
		t.Cleanup(p.Close)
		return p
	}
	attend()
	answering, received := attend(), make(chan redis.Hold, 2)
	go func() {
		defer close(received)
		for range 2 {
			hold, _ := answering.Next()
			answering.Writes(false)
			received <- hold
		}
	}()
	if _, err := moveMaster(t.Context(), o); !errors.Is(err, ErrUnchanged) || !slices.ContainsFunc(messages, func(line string) bool { return strings.HasPrefix(line, "1 of 2 proxies") }) {
		t.Fatalf("%v; it reported %q", err, messages)
	}
	defer time.AfterFunc(5*time.Second, answering.Close).Stop()
	if hold, release := <-received, <-received; hold.For <= 0 || hold.Proxies != 2 || release.For != 0 || !release.SignedWith(o.Password.Reveal()) || hold.SignedWith("other") {
		t.Errorf("it received %+v and %+v", hold, release)
	}
}
