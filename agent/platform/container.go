package platform

import (
	"context"
	"fmt"
	"io/fs"
	"os"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// containerPlatform runs instances as plain processes under redfleet run.
type containerPlatform struct {
	processPlatform
	// root has /proc and /sys.
	root fs.FS
}

// MachineID ignores /etc/machine-id, which all containers of an image may share.
func (p containerPlatform) MachineID() string { return "container-" + p.cfg.Node }

func (p containerPlatform) ConfigureApplier(a *apply.Applier) error {
	a.LogDir = state.LogDir(p.cfg.StateDir)
	return a.Effects.Do(context.Background(), "agent: create the log directory", func(context.Context) error {
		return os.MkdirAll(a.LogDir, 0o700)
	})
}

func (containerPlatform) DownloadEngine(_ context.Context, e fleet.EngineSpec, _ logrus.FieldLogger) error {
	return fmt.Errorf("engines cannot be installed in a container; use an image with %s", e)
}

// Size returns the limits of the cgroup (v2 or v1) where they are below the host's capacity.
func (p containerPlatform) Size() (cores int, memory int64) {
	cores, _ = p.host.Size()
	// A container sees the host's tree of v2 if it shares the cgroup namespace, but only its own cgroup of v1.
	cgroups := kernel.Cgroups(p.root, os.Getpid())
	for _, dir := range cgroups {
		quota, period := numbers(p.root, dir+"/cpu.max")
		if period == 0 {
			quota, _ = numbers(p.root, dir+"/cpu/cpu.cfs_quota_us")
			period, _ = numbers(p.root, dir+"/cpu/cpu.cfs_period_us")
		}
		if quota > 0 && period > 0 {
			cores = min(cores, int((quota+period-1)/period))
		}
	}
	return cores, memoryWithin(p.root, cgroups...)
}

// numbers returns the first two numbers in a cgroup file. They are 0 if the file is missing or says "max".
func numbers(root fs.FS, file string) (first, second int64) {
	text, _ := fs.ReadFile(root, file)
	_, _ = fmt.Sscan(string(text), &first, &second)
	return first, second
}
