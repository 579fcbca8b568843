package rdb

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestLastWritesSkipThePreamble covers the single AOF of Redis 6.2, whose snapshot can look like commands.
func TestLastWritesSkipThePreamble(t *testing.T) {
	t.Parallel()
	const (
		snapshot = "REDIS0009\xfe\x00\x00\x01k\x12a\r\n*1\r\n$4\r\nPING\r\nb\xff"
		selects  = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
		write    = "2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
	)
	for _, checksum := range []string{"12345678", "1234567\n", "1234567\xc3"} {
		dir, names := t.TempDir(), DefaultNames()
		content := snapshot + checksum + selects + "*" + write + selects + "*" + write
		errtest.Must(t, os.WriteFile(filepath.Join(dir, names.AOF), []byte(content), 0o600))
		files, err := Inspect(dir, names)
		errtest.Must(t, err)
		if got, want := files.LastWrites(), []string{write, write}; !slices.Equal(got, want) {
			t.Errorf("checksum %q: got %q, want %q", checksum, got, want)
		}
	}
}
