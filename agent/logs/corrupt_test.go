package logs

import "testing"

func TestCorruptionIn(t *testing.T) {
	const start, damaged = "# oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo\n", "# Wrong RDB checksum expected: (1) got (2)\n"
	for log, want := range map[string]string{
		start + damaged: "Wrong RDB checksum",
		start + damaged + start + "# Can't handle RDB format version 12":                          "",
		start + "# Internal error in RDB reading offset 0 -> no matching module type 'ReJSON-RL'": "",
	} {
		if got := corruptionIn(log); got != want {
			t.Errorf("got %q, want %q, for:\n%s", got, want, log)
		}
	}
}
