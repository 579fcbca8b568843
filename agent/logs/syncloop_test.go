package logs

import (
	"strings"
	"testing"
)

func TestSyncLoopReason(t *testing.T) {
	const (
		at      = "71:S 01 Jan 2026 00:00:00.000 "
		started = at + "* Full resync from master: 8a1f:0\n"
		failed  = at + "# Failed trying to load the MASTER synchronization DB from disk\n" + at + "# Can't handle RDB format version 12\n"
		why     = "its log shows: Can't handle RDB format version 12; Failed trying to load the MASTER synchronization DB from disk"
	)
	for name, tc := range map[string]struct{ log, want string }{
		"three failed syncs":       {strings.Repeat(started+failed, 3), why},
		"with loglevel warning":    {strings.Repeat(failed, 3), why},
		"Redis 8":                  {strings.Repeat(at+"* PSYNC is not possible, initialize RDB channel.\n", 3) + failed, why},
		"two failed syncs":         {strings.Repeat(started+failed, 2), ""},
		"an earlier process":       {strings.Repeat("1"+started, 3) + started, ""},
		"the master ends its link": {strings.Repeat(started, 3), "its log shows no error; check the master's log and client-output-buffer-limit"},
		"a password":               {strings.Repeat(started+failed, 3) + at + "# planted\n", why},
	} {
		if got := syncLoopReason([]byte(tc.log), 71, "planted"); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
