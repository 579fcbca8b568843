package member

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestCoveringDirectoryKeepsItsOwnAge stores version 8 for a server that has version 7 and is outdated.
func TestCoveringDirectoryKeepsItsOwnAge(t *testing.T) {
	record := func(version uint64) insync.Record { return insync.Record{GroupID: "group", Version: version} }
	for name, tc := range map[string]struct {
		onDisk storedFile
		want   insync.Age
	}{
		"its own directory":  {storedFile{record(7), insync.Outdated}, insync.Outdated},
		"the right volume":   {storedFile{Record: record(7)}, insync.Current},
		"an older directory": {storedFile{Record: record(6)}, insync.Behind},
		"another group's":    {storedFile{Record: insync.Record{GroupID: "other", Version: 7}}, insync.Behind},
	} {
		m := &Member{Dir: t.TempDir(), stored: record(7), age: insync.Outdated}
		path := filepath.Join(m.Dir, recordFile)
		text, _ := json.Marshal(tc.onDisk)
		errtest.Must(t, os.WriteFile(path, text, 0o600))
		errtest.Must(t, os.WriteFile(path, m.encode(insync.Step{Record: record(8), Age: insync.Outdated}), 0o600))
		if version, age := m.onDisk(); version != 8 || age != tc.want {
			t.Errorf("%s: got version %d and age %q, want %q", name, version, age, tc.want)
		}
	}
}
