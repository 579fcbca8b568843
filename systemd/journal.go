package systemd

import (
	"context"
	"os/exec"
	"time"

	"github.com/coreos/go-systemd/v22/journal"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Output returns an instance's last journal lines, or nil on error. It runs journalctl, because the
// journal library needs cgo.
func Output(ctx context.Context, name fleet.InstanceID) []byte {
	const lines, timeout = "3000", 2 * time.Second // includes what precedes a crash report
	unit, err := UnitName(name)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "journalctl", "--unit", unit, "--lines", lines, "--output", "cat", "--no-pager").Output() //nolint:gosec // the name was checked
	if err != nil {
		return nil
	}
	return out
}

// LogsToJournal reports whether standard error is connected to the journal.
func LogsToJournal() bool {
	is, _ := journal.StderrIsJournalStream()
	return is
}

// Priority is the priority of a journal entry.
type Priority = journal.Priority

// The priorities in use.
const (
	Warning = journal.PriWarning
	Notice  = journal.PriNotice
	Info    = journal.PriInfo
)

// Journal writes an entry with fields. If journald hangs, it returns when ctx is done and leaves
// the write pending.
func Journal(ctx context.Context, p Priority, message string, fields map[string]string) error {
	done := make(chan error, 1)
	go func() { done <- journal.Send(message, p, fields) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
