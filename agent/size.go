package agent

import (
	"runtime"
	"syscall"
)

// Size describes a node's capacity.
type Size struct {
	Cores int
	// Memory is in bytes, or 0 if unknown.
	Memory int64
}

func machineSize() Size {
	var info syscall.Sysinfo_t
	_ = syscall.Sysinfo(&info) // fails only for a bad pointer
	return Size{Cores: runtime.NumCPU(), Memory: int64(info.Totalram) * int64(info.Unit)}
}
