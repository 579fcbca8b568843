package agent

import (
	"runtime"
	"syscall"
)

// Size is what a machine has for its instances.
type Size struct {
	Cores int
	// Memory is in bytes; 0 where it is not known.
	Memory int64
}

func machineSize() Size {
	var info syscall.Sysinfo_t
	_ = syscall.Sysinfo(&info) // it fails for a bad pointer only
	return Size{Cores: runtime.NumCPU(), Memory: int64(info.Totalram) * int64(info.Unit)}
}
