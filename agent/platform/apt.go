package platform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/systemd"
)

// fetchScript takes an engine name, version and directory. It unpacks the packages and installs
// only their libraries, so it adds no units and leaves the system binary that other groups run
// unchanged. The engine directory is created atomically.
const fetchScript = `set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
name=$1 want=$2 folder=$3
umask 022
apt-get -q update || echo "redfleet: cannot update the package lists; continuing with the existing ones" >&2
version=
for v in $(apt-cache madison "$name-server" | awk -F '|' '$3 ~ /Packages/ { print $2 }'); do
	case ${v#*:} in "$want" | "$want"[.+~-]*) version=$v && break ;; esac
done
[ -n "$version" ] || exit 63
work=$folder/.$name-$want
rm -rf "$work"
mkdir -p "$work/engine/bin"
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -q -o APT::Sandbox::User=root download "$name-server=$version" "$name-tools=$version"
needs=$(for deb in *.deb; do dpkg-deb --field "$deb" Depends; done | tr , '\n' | grep -v -e "^ *$name-" -e '^ *$' | paste -sd ,)
if apt-get -s --no-install-recommends satisfy "$needs" | grep -E '^(Inst|Remv) (redis|valkey)'; then exit 64; fi
apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends --no-remove satisfy "$needs"
for deb in *.deb; do dpkg-deb --extract "$deb" root; done
cp -L "root/usr/bin/$name-server" "root/usr/bin/$name-cli" engine/bin
"engine/bin/$name-server" --version
sync -f engine
version=${version#*:}
mv -T engine "$folder/$name-${version%%[+~-]*}"`

// Exit statuses of fetchScript.
const (
	noSuchVersion       = 63
	changesSystemEngine = 64
)

// DownloadEngine downloads an engine from apt's sources and unpacks it alongside the system engine, in
// a transient unit (hazard M5). If ctx is canceled, the unit keeps running and the next call waits
// for it.
func (p systemdPlatform) DownloadEngine(ctx context.Context, e fleet.EngineSpec, log logrus.FieldLogger) error {
	unit, dir := "redfleet-engine-"+e.Name+"-"+e.Version+".service", cmp.Or(p.cfg.EnginesDir, engine.DefaultDir)
	log.Infof("downloading %s with apt; see journalctl -fu %s", e, unit)
	units, err := systemd.Dial(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	argv := []string{"/bin/sh", "-c", fetchScript, "redfleet-engine-fetch", e.Name, e.Version, dir}
	for i := range argv {
		argv[i] = strings.ReplaceAll(argv[i], "$", "$$") // escape systemd's variable expansion
	}
	err = units.RunJob(ctx, systemd.Job{Unit: unit, Description: "Download " + e.String() + " for redfleet", Argv: argv},
		func(time.Duration) {})
	var failed *systemd.JobError
	switch {
	case !errors.As(err, &failed):
		return err
	case failed.Status == noSuchVersion:
		return fmt.Errorf("apt cannot find %s %s; add a source that provides it (apt-cache madison %[1]s lists the available versions)", engine.Package(e.Name), e.Version)
	case failed.Status == changesSystemEngine:
		return fmt.Errorf("installing the libraries for %s would change the node's system engine; journalctl -u %s lists the packages", e, failed.Unit)
	}
	return err
}
