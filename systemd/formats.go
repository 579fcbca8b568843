package systemd

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// IsolateExisting adds the isolation, the stop commands, the service type and the required mounts to units that an
// older release wrote, since systemd starts them after a boot or a crash without the agent. Nothing is restarted.
func (s *Supervisor) IsolateExisting() error {
	s.op.Lock()
	defer s.op.Unlock()
	changed, err := s.isolateDropIns(unitDir)
	written, errMounts := s.writeMountUnits(unitDir)
	if err = errors.Join(err, errMounts); len(changed) == 0 && !written {
		return err
	}
	conn, errConn := s.connection()
	if errConn != nil {
		return errors.Join(err, errConn)
	}
	if len(changed) == 0 {
		ctx, cancel := withCallTimeout(s.ctx, reloadTimeout)
		defer cancel()
		return errors.Join(err, conn.ReloadContext(ctx))
	}
	return errors.Join(err, s.load(conn, changed[0], true))
}

// isolateDropIns updates the drop-ins below root, and returns the instances whose drop-in it changed.
func (s *Supervisor) isolateDropIns(root string) (changed []fleet.InstanceID, err error) {
	paths, _ := filepath.Glob(filepath.Join(root, "redfleet-*@?*.service.d", dropInName)) // the pattern is valid
	for _, path := range paths {
		unit := strings.TrimSuffix(filepath.Base(filepath.Dir(path)), ".service.d")
		name := fleet.InstanceID(strings.Replace(strings.TrimPrefix(unit, "redfleet-"), "@", "-", 1))
		text, err := os.ReadFile(path) //nolint:gosec // the unit's own directory, which is root's
		if err != nil {
			return changed, err
		}
		var added unitText
		if s.hiddenDir() != "" && !bytes.Contains(text, []byte("\nTemporaryFileSystem=")) {
			s.isolate(&added, name)
		}
		if added.Len() > 0 || !bytes.Contains(text, []byte("/redfleet terminate ")) {
			s.fenceCommands(&added, name)
		}
		if binary := binaryOf(text); binary != "" && !bytes.Contains(text, []byte("\nType=")) {
			serviceType(&added, binary)
		}
		if !bytes.Contains(text, []byte("\nRequiresMountsFor=")) {
			s.requireInstanceMounts(&added, name)
		}
		if added.err != nil {
			return changed, added.err
		}
		if added.Len() == 0 {
			continue
		}
		if _, err := replace(path, append(text, added.String()...)); err != nil {
			return changed, err
		}
		changed = append(changed, name)
	}
	return changed, nil
}

// giveWayVersion marks a drop-in with the stop hook, which 0.4.0 and earlier did not write.
const giveWayVersion = "# Version 2\n"

func hasCurrentDropIn(unit string) bool {
	text, _ := os.ReadFile(giveWayPath(unit)) // an unreadable one is written again
	return bytes.Contains(text, []byte(giveWayVersion))
}
