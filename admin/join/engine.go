package join

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/systemd"
)

// EngineUnit is the transient unit in which the package manager installs an engine.
const EngineUnit = "redfleet-engine-install.service"

// installScript uses package manager $1 to install package $3 noninteractively, with needrestart disabled (hazard M1).
// It tolerates a failed apt-get update. If only versions older than $2 are available, it installs nothing and exits
// with tooOld. So it does if dnf has no package of that name, because Fedora would substitute Valkey for Redis.
const installScript = `export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
manager=$1 oldest=$2 package=$3
if [ "$manager" = apt ]; then
	apt-get -q update || echo "redfleet: cannot update the package lists; continuing with the existing ones" >&2
	newest=$(apt-cache policy "$package" | sed -n 's/^ *Candidate: \([0-9]*:\)*\([0-9]\)/\2/p')
	set -- apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends install
else
	versions=$(dnf -q -y repoquery --queryformat '%{version}\n' "$package") || exit
	newest=$(printf '0\n%s\n' "$versions" | sort -V | tail -n 1)
	set -- dnf -y --setopt=install_weak_deps=False install
fi
if [ -n "$newest" ] && ! printf '%s\n' "$oldest" "$newest" | sort -C -V; then
	echo "redfleet: $manager has no $package $oldest or later (newest version: $newest)" >&2
	exit 62
fi
exec "$@" "$package"`

const (
	tooOld       = 62
	oldestEngine = "6.2"
	apt, dnf     = "apt", "dnf"
)

// packageManager returns apt or dnf, whichever this host has.
func packageManager() (string, error) {
	if _, err := exec.LookPath("apt-get"); err == nil {
		return apt, nil
	}
	if _, err := exec.LookPath("dnf"); err == nil {
		return dnf, nil
	}
	return "", errors.New("this host has neither apt nor dnf; install it manually")
}

// installJob returns the job that installs a package if at least version oldest is available.
func installJob(unit, manager, pkg, oldest string) systemd.Job {
	return systemd.Job{
		Unit: unit, Description: "Install " + pkg + " for redfleet",
		Argv: []string{"/bin/sh", "-c", installScript, "redfleet-install", manager, oldest, pkg},
	}
}

// Jobs is the part of systemd that installing an engine needs.
type Jobs interface {
	MaskMissing(ctx context.Context, units ...string) ([]string, error)
	RunJob(ctx context.Context, j systemd.Job, tick func(time.Duration)) error
}

var _ Jobs = (*systemd.Manager)(nil)

// InstallEngine installs an engine with apt or dnf and checks its version. The package manager runs in a transient
// unit, so it continues if ctx is canceled or redfleet exits (hazard M5). The distribution's units are masked first, so
// that the package starts no server (hazard E2).
func InstallEngine(ctx context.Context, j Jobs, name string, progress func(string)) (engine.Engine, error) {
	manager, err := packageManager()
	if err != nil {
		return engine.Engine{}, fmt.Errorf("installing %s: %w", name, err)
	}
	pkg, units := engine.Package(name), engine.DistributionUnits(name)
	advice := "add an apt source that provides it, such as the official Redis repository " +
		"(https://redis.io/docs/latest/operate/oss_and_stack/install/install-stack/apt/)"
	if manager == dnf {
		pkg, units = name, []string{name + ".service", name + "-sentinel.service"}
		advice = "enable a repository that provides it or choose another --engine"
	}
	masked, err := j.MaskMissing(ctx, units...)
	if err != nil {
		return engine.Engine{}, err
	}
	if len(masked) > 0 {
		progress(fmt.Sprintf("masked %v so that the package does not start a server; redfleet uses its own units", masked))
	}
	progress(fmt.Sprintf("installing %s with %s; follow it with journalctl -fu %s", pkg, manager, EngineUnit))
	err = j.RunJob(ctx, installJob(EngineUnit, manager, pkg, oldestEngine), func(took time.Duration) {
		if seconds := int(took.Seconds()); seconds%5 == 0 {
			progress(fmt.Sprintf("still installing %s (%d s)", pkg, seconds))
		}
	})
	var failed *systemd.JobError
	if errors.As(err, &failed) && failed.Status == tooOld {
		return engine.Engine{}, fmt.Errorf("%w: %s has no %s %s or later, so it was not installed; %s, and run join again",
			engine.ErrTooOld, manager, pkg, oldestEngine, advice)
	}
	if err != nil {
		return engine.Engine{}, fmt.Errorf("installing %s: %w", pkg, err)
	}
	found, err := engine.Find(ctx, name, "")
	if err != nil {
		return engine.Engine{}, fmt.Errorf("%s installed %s, but it cannot be used: %w", manager, pkg, err)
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
