package sim

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain reduces GC frequency, because runs allocate heavily but have a small live heap.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	runtime.GOMAXPROCS(1) // for reproducible runs
	os.Exit(m.Run())
}
