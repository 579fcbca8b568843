package sim

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain makes runs reproducible. The garbage collector reorders goroutines, so run calls it between runs.
func TestMain(m *testing.M) {
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(1 << 30)
	runtime.GOMAXPROCS(1)
	os.Exit(m.Run())
}
