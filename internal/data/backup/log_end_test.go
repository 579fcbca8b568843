package backup

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestFindLogEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	master := r.servers[0]
	want := func(situation, id, list, warning string) {
		t.Helper()
		found := errtest.Value(r.FindLogEnd(t.Context(), id))
		got, warnings := fmt.Sprint(r.load(r.unpacked(found, 0)).Do("LRANGE", "list", 0, -1)), strings.Join(found.Warnings, "\n")
		if got != list || !strings.Contains(warnings, warning) || (warning == "") != (warnings == "") {
			t.Errorf("%s: got %s with the warnings %q, want %s and %q", situation, got, warnings, list, warning)
		}
	}
	master.Do("RPUSH", "list", "a")
	older := r.takePieces()
	want("without a log", "", "[a]", "")

	f := r.follow(FollowOptions{})
	r.second(f)
	master.Do("RPUSH", "list", "b")
	newer := r.takePieces()
	r.second(f)
	master.Do("RPUSH", "list", "c")
	r.second(f)
	f.stop()
	want("with a log", "", "[a b c]", "")
	want("from a named backup", older.ID, "[a b c]", "")
	undo := edit(t, filepath.Join(r.directory, r.name(backupsDir, newer.ID, "0.base.00000")), gone)
	want("the newest backup is damaged", "", "[a b c]", "")
	undo()

	parts := errtest.Value(filepath.Glob(filepath.Join(r.directory, r.name(logDir, "*"))))
	undo = edit(t, parts[len(parts)-1], func([]byte) []byte { return []byte("damaged") })
	_, err := r.FindLogEnd(t.Context(), "")
	refused(t, err, "cannot read the log to its end")
	undo()
	_, err = r.refusing("/"+logDir+"/", true).FindLogEnd(t.Context(), "")
	refused(t, err, "cannot read the log to its end")
	for _, part := range parts[:len(parts)-1] {
		edit(t, part, gone)
	}
	want("the log has a gap", older.ID, "[a]", "later writes are not included")

	master.Do("RPUSH", "list", "d")
	r.takePieces()
	want("the log ends before the newest backup", "", "[a b c d]", "")

	master.Do("FLUSHALL")
	r.takePieces()
	r.second(r.follow(FollowOptions{}))
	_, err = r.FindLogEnd(t.Context(), "")
	refused(t, err, "is empty", "--backup", "--to TIME")
	want("an empty backup that is named", Latest, "[]", "")
}
