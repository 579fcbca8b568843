package synchronous

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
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

// restart replaces a server's process with one that is detached and has no note.
func (s *server) restart() {
	s.RunID, s.Note, s.Master, s.Follows, s.LinkUp = s.RunID+"-again", insync.Note{}, false, fleet.Addr{}, false
}

// The server of n1 restarts while its agent keeps running, and finds some version in its directory.
func TestAgeAfterARestart(t *testing.T) {
	const stored, follows, warning = "in-sync record 7", "follows the master", "may be old copies"
	type testCase struct {
		version uint64
		// othersBehind restarts the other servers too, from directories that have skipped a version.
		othersBehind bool
		want         insync.Age
		log          []string
	}
	eachCase(t, map[string]testCase{
		"the same version":                   {7, false, insync.Current, []string{follows}},
		"the previous version":               {6, false, insync.Current, []string{stored, follows}},
		"an older version":                   {5, false, insync.Behind, []string{stored, follows}},
		"an older version, as on the others": {5, true, insync.Outdated, []string{stored, warning}},
	}, func(r *rig, tc testCase) {
		r.beginWith(r.n2)
		r.run(0)
		r.n1.restart()
		r.writeFile(record(tc.version, "n2"))
		for _, s := range []*server{r.n2, r.n3} {
			if tc.othersBehind {
				s.restart()
				s.Note = insync.Note{RunID: s.RunID, Record: record(7, "n2"),
					Local: insync.Local{Age: insync.Behind, Copy: &insync.Copy{Data: true}}}
			}
		}
		r.run(moment)
		r.expect("the file", readFile(r.member.Dir), storedFile{record(7, "n2"), tc.want})
		r.expect("the published age", r.n1.Note.Age, tc.want)
		r.expectLog(tc.log...)
	})
}

// A volume with some version is mounted over the directory of a server that has received nothing.
func TestServerMaySwitchOnlyToACurrentDirectory(t *testing.T) {
	type testCase struct {
		version       uint64
		covered, want bool
	}
	eachCase(t, map[string]testCase{
		"a current volume":             {7, true, true},
		"an old volume":                {5, true, false},
		"the mount is not yet noticed": {7, false, false},
	}, func(r *rig, tc testCase) {
		r.loseMaster()
		r.n1.Offset = 0
		r.run(0)
		r.writeFile(record(tc.version, "n2"))
		r.in.Skipped = tc.covered
		r.run(moment)
		r.expect("may switch", r.member.Status().MaySwitchDirectory, tc.want)
	})
}
