package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	recordSuffix = ".json"
	lockSuffix   = ".lock"
)

// record is the stored state of a unit's latest process.
type record struct {
	Process identity `json:"process"`
	Argv    []string `json:"argv,omitempty"`
	Log     string   `json:"log,omitempty"`
	// Stopping is set once Stop has requested the exit.
	Stopping bool `json:"stopping,omitempty"`
	// Ended is set once the exit was observed. Exit describes it, if known, and Failed marks it as
	// unclean.
	Ended  bool   `json:"ended,omitempty"`
	Exit   string `json:"exit,omitempty"`
	Failed bool   `json:"failed,omitempty"`
}

// status returns the unit's state after its process has exited.
func (r record) status() fleet.UnitStatus {
	failed := r.Failed
	if !r.Ended {
		failed = !r.Stopping
	}
	st := fleet.UnitStatus{State: fleet.UnitInactive, Invocation: r.Process.String(), Exit: r.Exit}
	if failed {
		st.State = fleet.UnitFailed
	}
	return st
}

func (s *Supervisor) recordPath(name fleet.InstanceID) string {
	return filepath.Join(s.dir, string(name)+recordSuffix)
}

func (s *Supervisor) lockPath(name fleet.InstanceID) string {
	return filepath.Join(s.dir, string(name)+lockSuffix)
}

func readRecord(path string) (rec record, found bool, err error) {
	b, err := os.ReadFile(path) //nolint:gosec // the supervisor's directory plus a validated name
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, false, nil
	}
	if err != nil {
		return record{}, false, fmt.Errorf("read process record: %w", err)
	}
	if err := json.Unmarshal(b, &rec); err != nil {
		return record{}, false, fmt.Errorf("process record %s is damaged (%w); remove it once all processes of the unit have exited", path, err)
	}
	return rec, true, nil
}

// writeRecord replaces a record atomically, even across a power loss.
func writeRecord(path string, rec record) error {
	b, err := json.MarshalIndent(rec, "", "  ")
	if err != nil {
		return fmt.Errorf("encode process record: %w", err)
	}
	if err := renameio.WriteFile(path, append(b, '\n'), 0o600); err != nil {
		return fmt.Errorf("write process record: %w", err)
	}
	return nil
}
