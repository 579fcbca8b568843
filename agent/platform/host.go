package platform

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// host implements the part of Platform that is common to nodes that have a whole machine.
type host struct{}

// Size returns the machine's capacity. A machine that is itself a container has its memory limit in the top cgroup.
func (host) Size() (cores int, memory int64) {
	return runtime.NumCPU(), memoryWithin(os.DirFS("/"), "sys/fs/cgroup")
}

// memoryWithin returns the host's memory, or the lowest limit of the given cgroups (v2 or v1) in root.
func memoryWithin(root fs.FS, cgroups ...string) int64 {
	memory := osdep.TotalMemory()
	for _, dir := range cgroups {
		for _, file := range []string{"/memory.max", "/memory/memory.limit_in_bytes"} {
			if limit, _ := numbers(root, dir+file); limit > 0 {
				memory = min(memory, limit)
			}
		}
	}
	return memory
}

func (host) MachineID() string {
	b, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func (host) LogTail(_ context.Context, _ fleet.InstanceID, path string, extra int64) []byte {
	maxBytes := 1<<20 + extra // includes what precedes a crash report
	f, err := safefile.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > maxBytes {
		_, _ = f.Seek(-maxBytes, io.SeekEnd) // on failure, the start of the log is read
	}
	b, _ := io.ReadAll(io.LimitReader(f, maxBytes))
	return b
}

// runningPID returns the process ID from status, or an error if the instance is not running.
func runningPID(id fleet.InstanceID, status func() (fleet.UnitStatus, error)) (int, error) {
	st, err := status()
	if err == nil && (st.State != fleet.UnitActive || st.PID <= 1) {
		err = fmt.Errorf("%s is not running on this node; nothing was changed", id)
	}
	return st.PID, err
}
