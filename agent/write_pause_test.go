package agent

import (
	"context"
	"strings"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// pausedMaster is a real server whose agent has begun to pause it.
type pausedMaster struct {
	*writePause
	t        *testing.T
	addr     fleet.Addr
	password string
	log      *logtest.Hook
	// exit stops the agent.
	exit func()
}

// newPausedMaster starts a server with a password that its agent does not know.
func newPausedMaster(t *testing.T, password string) *pausedMaster {
	_, addr := redistest.Serve(t, t.TempDir(), password)
	log, hook := logtest.NewNullLogger()
	a := &agent{environment: environment{log: log, now: time.Now, effects: effect.New(nil)},
		pub: publish.New(publish.Options{Now: time.Now})}
	ctx, cancel := context.WithCancel(t.Context())
	m := &pausedMaster{t: t, addr: addr, password: password, log: hook, exit: func() { cancel(); a.background.Wait() }}
	t.Cleanup(m.exit)
	m.writePause = a.startWritePause(ctx, &groupAccess{via: redis.Network{Timeout: 20 * time.Second},
		g: fleet.InstanceGoal{ID: "redis-main-6379", Addr: addr, Monitor: &fleet.Monitor{}}})
	m.set(&m.isolated, true)
	return m
}

func (m *pausedMaster) waitLog(text string) {
	m.t.Helper()
	waittest.For(m.t, time.Minute, "the log has: "+text, func() bool {
		for _, e := range m.log.AllEntries() {
			if strings.Contains(e.Message, text) {
				return true
			}
		}
		return false
	})
}

func (m *pausedMaster) client(timeout time.Duration) *redis.Server {
	c := redis.DialTimeout(m.addr, m.password, timeout)
	m.t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestWritesResumeWhenNoCauseIsLeft(t *testing.T) {
	t.Parallel()
	m := newPausedMaster(t, "")
	m.waitLog("redfleet fence redis-main-6379 --force no-majority")
	m.set(&m.lapsed, true)
	if m.set(&m.isolated, false); !m.wanted() {
		t.Error("the end of the isolation has ended the pause of lost_after")
	}
	m.set(&m.lapsed, false)
	errtest.Must(t, m.client(time.Minute).Set(t.Context(), "key", "x"))
	m.waitLog("resuming writes")
}

func TestPauseOutlastsItsAgentAndExpires(t *testing.T) {
	t.Parallel()
	m := newPausedMaster(t, "")
	m.waitLog("pausing writes")
	began := time.Now()
	m.exit()
	errtest.Must(t, m.client(time.Minute).Set(t.Context(), "key", "x"))
	if took := time.Since(began); took < exitPause-100*time.Millisecond {
		t.Errorf("a write was accepted after %s", took)
	}
}

func TestPauseLeavesALongerOneAlone(t *testing.T) {
	t.Parallel()
	m := newPausedMaster(t, "")
	errtest.Must(t, m.client(time.Minute).PauseWrites(t.Context(), time.Hour))
	m.waitLog("pausing writes")
	m.set(&m.overridden, true)
	m.waitLog("an operator overrode")
	if err := m.client(3*minPause).Set(t.Context(), "key", "x"); err == nil {
		t.Error("a write was accepted during the pause of a switchover")
	}
}

func TestFailedPauseIsLogged(t *testing.T) {
	t.Parallel()
	newPausedMaster(t, "unknown").waitLog("cannot pause the master")
}
