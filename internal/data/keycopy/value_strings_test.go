package keycopy

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestStringsAreCopiedAsTheyAre gives the target the lowest limits that an engine accepts.
//
//suite:engines
func TestStringsAreCopiedAsTheyAre(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t, "proto-max-bulk-len 1mb", "client-query-buffer-limit 1mb")
	for i, size := range []int{0, maxShortString, 30_000, 100_000, maxPlainString * 3 / 4} {
		source.Do("SET", fmt.Sprint("lasting", i), randomBytes(size))
		source.Do("SET", fmt.Sprint("expiring", i), randomBytes(size), "PXAT", 4_000_000_000_000+i)
	}
	target.run("SET lasting3 mine", "RPUSH expiring1 mine")
	from, to := source.side(t), target.side(t)
	done, err := CopyMissing(t.Context(), from, to, nil)
	errtest.Must(t, err)
	diff, err := Compare(t.Context(), from, to)
	if err != nil || done.Existing != 2 || len(done.Kept) != 2 || diff.Equal != 8 || diff.Other != 2 {
		t.Errorf("%+v, %+v, %v", done, diff, err)
	}
	if _, err := Copy(t.Context(), from, to, nil); err != nil || target.called("restore") {
		t.Errorf("%v; RESTORE was called: %v", err, target.called("restore"))
	}
	if differing := keytest.Differing(keytest.Read(t, source.Client), keytest.Read(t, target.Client)); len(differing) > 0 {
		t.Errorf("%q differ", differing)
	}
}
