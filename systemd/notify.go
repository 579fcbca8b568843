package systemd

import (
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// watchdogInterval is the minimum interval between watchdog pings, far below any WatchdogSec.
const watchdogInterval = time.Second

// Notifier reports a daemon's state to systemd (sd_notify(3)). It does nothing without
// NOTIFY_SOCKET. The zero value is ready to use and safe for concurrent use.
type Notifier struct {
	mu     sync.Mutex
	status string
	fed    time.Time
}

// Ready signals that startup is complete, which makes the unit active.
func (n *Notifier) Ready() { n.send(daemon.SdNotifyReady) }

// Stopping signals that the daemon is shutting down.
func (n *Notifier) Stopping() { n.send(daemon.SdNotifyStopping) }

// Status sets the text shown by `systemctl status`. It must contain no secrets.
func (n *Notifier) Status(line string) {
	n.mu.Lock()
	same := line == n.status
	n.status = line
	n.mu.Unlock()
	if !same {
		n.send("STATUS=" + line)
	}
}

// Alive pings the unit's watchdog. Call it only from the main loop, so that systemd restarts a
// daemon whose loop is stuck.
func (n *Notifier) Alive() {
	n.mu.Lock()
	now := time.Now()
	due := now.Sub(n.fed) >= watchdogInterval
	if due {
		n.fed = now
	}
	n.mu.Unlock()
	if due {
		n.send(daemon.SdNotifyWatchdog)
	}
}

// send ignores errors, because systemd detects missing notifications.
func (n *Notifier) send(state string) { _, _ = daemon.SdNotify(false, state) }
