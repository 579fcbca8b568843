package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/systemd"
)

// EngineUnit is the transient unit in which apt installs an engine.
const EngineUnit = "redfleet-engine-install.service"

// installScript installs package $1 noninteractively, with needrestart disabled (hazard M1). It
// tolerates a failed apt-get update. If apt has only unsupported versions, it installs nothing and
// exits with tooOld.
const installScript = `export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
apt-get -q update || echo "redfleet: cannot update the package lists; continuing with the existing ones" >&2
candidate=$(apt-cache policy "$1" | sed -n 's/^ *Candidate: \([0-9]*:\)*\([0-9]\)/\2/p')
if [ -n "$candidate" ] && dpkg --compare-versions "$candidate" lt 6.2; then
	echo "redfleet: apt's newest $1 is $candidate" >&2
	exit 62
fi
exec apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends install "$1"`

const tooOld = 62

// Jobs is the part of systemd that installing an engine needs.
type Jobs interface {
	MaskMissing(ctx context.Context, units ...string) ([]string, error)
	RunJob(ctx context.Context, j systemd.Job, tick func(time.Duration)) error
}

var _ Jobs = (*systemd.Manager)(nil)

// InstallEngine installs an engine with apt and checks its version. apt runs in a transient unit,
// so it continues if ctx is canceled or redfleet exits (hazard M5). The distribution's units are
// masked first, so that the package starts no server (hazard E2).
func InstallEngine(ctx context.Context, j Jobs, name string, progress func(string)) (engine.Engine, error) {
	masked, err := j.MaskMissing(ctx, engine.DistributionUnits(name)...)
	if err != nil {
		return engine.Engine{}, err
	}
	if len(masked) > 0 {
		progress(fmt.Sprintf("masked %v so that the package does not start a server; redfleet uses its own units", masked))
	}
	pkg := engine.Package(name)
	progress(fmt.Sprintf("installing %s with apt; follow it with journalctl -fu %s", pkg, EngineUnit))
	job := systemd.Job{
		Unit: EngineUnit, Description: "Install " + pkg + " for redfleet",
		Argv: []string{"/bin/sh", "-c", installScript, "redfleet-engine-install", pkg},
	}
	err = j.RunJob(ctx, job, func(took time.Duration) {
		if seconds := int(took.Seconds()); seconds%5 == 0 {
			progress(fmt.Sprintf("still installing %s (%d s)", pkg, seconds))
		}
	})
	var failed *systemd.JobError
	if errors.As(err, &failed) && failed.Status == tooOld {
		return engine.Engine{}, fmt.Errorf("%w: apt has no %s 6.2 or later, so it was not installed; add an apt source that provides "+
			"it, such as the official Redis repository "+
			"(https://redis.io/docs/latest/operate/oss_and_stack/install/install-stack/apt/), and run join again", engine.ErrTooOld, pkg)
	}
	if err != nil {
		return engine.Engine{}, fmt.Errorf("installing %s: %w", pkg, err)
	}
	found, err := engine.Find(ctx, name, "")
	if err != nil {
		return engine.Engine{}, fmt.Errorf("apt installed %s, but it cannot be used: %w", pkg, err)
	}
	return found, nil
}

// MissingEngine returns the engine to install, or "" if none is needed. If wanted is empty, any
// known engine suffices and the first is the default. An installed but unusable engine is an error.
func MissingEngine(ctx context.Context, wanted string, known []string, paths map[string]string) (string, error) {
	if wanted != "" {
		known = []string{wanted}
	}
	var problem error
	for _, name := range known {
		_, err := engine.Find(ctx, name, paths[name])
		if err == nil {
			return "", nil
		}
		if !errors.Is(err, engine.ErrMissing) {
			problem = err
		}
	}
	if problem != nil {
		return "", problem
	}
	return known[0], nil
}
