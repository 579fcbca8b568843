package health

import "testing"

func TestBytes(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{
		0:         "0 B",
		1<<10 - 1: "1023 B",
		1 << 10:   "1 KiB",
		1<<20 - 1: "1023 KiB",
		1 << 20:   "1 MiB",
		1<<30 - 1: "1023 MiB",
		1 << 30:   "1.0 GiB",
		3 << 29:   "1.5 GiB",
	} {
		if got := Bytes(n); got != want {
			t.Errorf("Bytes(%d) = %q, want %q", n, got, want)
		}
	}
}
