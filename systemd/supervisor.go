package systemd

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// Supervisor errors, for use with errors.Is.
var (
	ErrStillRunning = process.ErrStillRunning
	ErrNoProgram    = process.ErrNoProgram
	ErrClosed       = process.ErrClosed
	// ErrUnderWay means that there is no process yet but systemd is continuing the start, which is
	// waiting for the boot fence or RestartSec.
	ErrUnderWay = errors.New("the start is in progress, and systemd continues it automatically")
)

const (
	// callTimeout limits one D-Bus call. Calls take milliseconds, except daemon-reload on hosts
	// with many units.
	callTimeout   = 5 * time.Second
	reloadTimeout = 30 * time.Second
	// exitsBuffer is the capacity of the Exits channel. Further exits are queued, not lost.
	exitsBuffer = 64
)

// Options configures a Supervisor.
type Options struct {
	// User runs the instances and must exist; empty means root, for tests.
	User string
	// Config is the absolute path of agent.toml, for the boot fence. Empty means the default.
	Config string
	// DataDir holds the instances' directories. Each unit sees only its own there. If it is empty, nothing is hidden.
	DataDir string
	// StateDir is the agent's. Units wait for its volume, and for that of DataDir.
	StateDir string
	// RedisServer, ValkeyServer and EnginesDir locate the engines. They stay visible if they are in DataDir.
	RedisServer, ValkeyServer, EnginesDir string

	Log logrus.FieldLogger
}

// Supervisor runs instances as systemd units, which outlive it (promise fail-static). It reconnects
// after systemd or D-Bus restarts, and is safe for concurrent use.
type Supervisor struct {
	options  Options
	log      logrus.FieldLogger
	exits    chan fleet.InstanceID
	ctx      context.Context // canceled by Close
	close    context.CancelFunc
	work     sync.WaitGroup
	reported *queue
	ended    sync.Once

	// op serializes unit file changes with their reloads, so that one unit's reload cannot
	// interleave with another's change (M3).
	op sync.Mutex

	wake chan struct{} // signaled when a unit changes

	mu     sync.Mutex
	conn   *dbus.Conn
	hangUp context.CancelFunc
	units  map[fleet.InstanceID]lastSeen
}

// New returns a Supervisor that watches the existing instance units without starting or stopping
// any. It does not wait for systemd; later calls report connection errors.
func New(o Options) *Supervisor {
	s := &Supervisor{
		options: o, log: o.Log, exits: make(chan fleet.InstanceID, exitsBuffer), reported: newQueue(),
		wake: make(chan struct{}, 1), units: map[fleet.InstanceID]lastSeen{},
	}
	s.ctx, s.close = context.WithCancel(context.Background())
	s.work.Go(s.watch)
	s.work.Go(func() { s.reported.drain(s.ctx, s.exits) })
	return s
}

// Exits returns a channel that receives each instance whose process exits or begins to stop,
// regardless of who started it. Exits in quick succession may be coalesced. Close closes the
// channel.
func (s *Supervisor) Exits() <-chan fleet.InstanceID { return s.exits }

// Close stops the watcher and waits for it. It stops no units and is idempotent.
func (s *Supervisor) Close() error {
	s.close() // first, since a call that waits for systemd holds the lock
	s.mu.Lock()
	s.disconnect()
	s.mu.Unlock()
	s.work.Wait()
	s.ended.Do(func() { close(s.exits) })
	return nil
}

// withCallTimeout returns ctx with a timeout whose cause is errSlow.
func withCallTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, errSlow)
}

var errSlow = errors.New("systemd did not respond in time")
