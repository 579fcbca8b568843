package text

import "testing"

func TestBytes(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{
		0:         "0 B",
		1<<10 - 1: "1023 B",
		1 << 10:   "1.0 KiB",
		64 << 10:  "64 KiB",
		3 << 29:   "1.5 GiB",
		-3 << 19:  "-1.5 MiB",
	} {
		if got := Bytes(n); got != want {
			t.Errorf("Bytes(%d) = %q, want %q", n, got, want)
		}
	}
}
