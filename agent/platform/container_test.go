package platform

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

func TestContainerSize(t *testing.T) {
	t.Parallel()
	allCores, allMemory := runtime.NumCPU(), osdep.TotalMemory()
	const memoryV1, quotaV1, periodV1 = "memory/memory.limit_in_bytes", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"
	for name, tt := range map[string]struct {
		files  map[string]string
		cores  int
		memory int64
	}{
		"no cgroup":     {nil, allCores, allMemory},
		"v2":            {map[string]string{"memory.max": "1048576", "cpu.max": "50000 100000"}, 1, 1 << 20},
		"v2 unlimited":  {map[string]string{"memory.max": "max", "cpu.max": "max 100000"}, allCores, allMemory},
		"v2 above host": {map[string]string{"cpu.max": "900000000 100000"}, allCores, allMemory},
		"v1":            {map[string]string{memoryV1: "1048576", quotaV1: "100000", periodV1: "100000"}, 1, 1 << 20},
		"v1 unlimited":  {map[string]string{memoryV1: "9223372036854771712", quotaV1: "-1", periodV1: "100000"}, allCores, allMemory},
		"v2 nested": {map[string]string{
			"pod/redis/memory.max": "max", "pod/redis/cpu.max": "100000 100000",
			"pod/memory.max": "1048576", "pod/cpu.max": "max 100000", "memory.max": "2097152", "other/memory.max": "4096",
		}, 1, 1 << 20},
	} {
		root := fstest.MapFS{fmt.Sprintf("proc/%d/cgroup", os.Getpid()): {Data: []byte("4:memory:/docker/1\n0::/pod/redis\n")}}
		for file, text := range tt.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if cores, memory := (containerPlatform{root: root}).Size(); cores != tt.cores || memory != tt.memory {
			t.Errorf("%s: %d cores and %d bytes, want %d and %d", name, cores, memory, tt.cores, tt.memory)
		}
	}
}
