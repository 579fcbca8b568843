package logs

import "testing"

func TestLastWords(t *testing.T) {
	t.Parallel()
	const log = "4711:C 01 Jan 2026 00:00:00.000 # WARNING: Memory overcommit must be enabled!\n" +
		"4711:M 01 Jan 2026 00:00:00.001 * Running mode=standalone, port=7001.\n" +
		"4711:M 01 Jan 2026 00:00:00.002 # Server initialized\n" +
		"4711:M 01 Jan 2026 00:00:00.003 # Can't handle RDB format version 12\n" +
		"4711:M 01 Jan 2026 00:00:00.004 # Fatal error loading the DB, check server logs. Exiting.\n"
	const want = "Can't handle RDB format version 12; Fatal error loading the DB, check server logs. Exiting"
	for name, tt := range map[string]struct{ log, want string }{
		"a dump of a newer release": {log, want},
		"a setting's line":          {log + "*** FATAL CONFIG FILE ERROR ***\n>>> 'requirepass planted'\n", want},
		"a warning with a password": {log + "4711:M 01 Jan 2026 00:00:00.005 # AUTH planted failed\n", want},
		"a setting that is refused": {log + "\n*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\nReading the configuration file, at line 2\n>>> 'maxmemory planted'\nargument must be a memory value\n",
			"it rejects maxmemory in its configuration: argument must be a memory value"},
		"nothing": {"", ""},
	} {
		if got := exitCause([]byte(tt.log), "planted"); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestExitCauseOmitsTheValueOfAnUnknownDirective(t *testing.T) {
	t.Parallel()
	const log = "7:M 05 Jan 2027 04:46:11.157 # >>> 'requirepas secret'\n"
	if got := exitCause([]byte(log), ""); got != ">>> 'requirepas …'" {
		t.Errorf("the cause is %q", got)
	}
}
