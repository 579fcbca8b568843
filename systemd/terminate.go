package systemd

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// serverStopTimeout is TimeoutStopSec in a server's unit, and shownStopTimeout is how systemctl prints it.
const serverStopTimeout, shownStopTimeout = 150 * time.Second, "2min 30s"

// StopExtender returns a function with which a unit's ExecStop command restarts the stop timeout. The function does
// nothing if an operator has set another TimeoutStopSec.
func StopExtender(ctx context.Context, unit string) func() {
	isDefault := sync.OnceValue(func() bool {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		out, err := exec.CommandContext(ctx, "systemctl", "show", "-p", "TimeoutStopUSec", "--value", "--", unit).Output()
		return err != nil || strings.TrimSpace(string(out)) == shownStopTimeout
	})
	return func() {
		if isDefault() {
			new(Notifier).send(fmt.Sprint("EXTEND_TIMEOUT_USEC=", serverStopTimeout.Microseconds()))
		}
	}
}
