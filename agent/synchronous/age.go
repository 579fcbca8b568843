package synchronous

import (
	"encoding/json"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// storedFile is the content of recordFile.
type storedFile struct {
	insync.Record
	Age insync.Age `json:"age,omitempty"`
}

// readFile returns the zero value for an unreadable file, which counts as a lost disk.
func readFile(dir string) (file storedFile) {
	text, err := safefile.Read(filepath.Join(dir, recordFile))
	if err != nil || json.Unmarshal(text, &file) != nil {
		return storedFile{}
	}
	return file
}

// onDisk returns the version and the age in the server's directory. They differ from the member's own after a mount.
func (m *Member) onDisk() (version uint64, age insync.Age) {
	if file := readFile(m.Dir); file.Related(m.stored) {
		return file.Version, file.Age
	}
	return 0, insync.Current
}

// encode returns the file for a step. A directory that has covered the server's own keeps an age of its own, or the right
// volume would be marked as outdated.
func (m *Member) encode(step insync.Step) []byte {
	file := storedFile{step.Record, step.Age}
	if version, age := m.onDisk(); version != m.stored.Version || age != m.age {
		file.Age = age.After(version, step.Record.Version)
	}
	text, _ := json.Marshal(file) // cannot fail
	return text
}

func (m *Member) maySwitchDirectory(f insync.Facts) bool {
	if !f.Local.Skipped { // which every covered server is
		return false
	}
	version, age := m.onDisk()
	return m.state.MaySwitchDirectory(f, age.After(version, f.Stored.Version))
}
