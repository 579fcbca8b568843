package distro

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/systemd"
)

// unitPatterns returns globs for common unit names, such as redis_6379.service and
// sentinel_26379.service.
func unitPatterns() []string {
	return []string{"redis*.service", "valkey*.service", "sentinel*.service"}
}

// engineAndKind identifies the engine and kind from a unit's command. ok is false for other programs, such
// as an exporter, unless the unit has a packaged name.
func engineAndKind(u systemd.Unit) (unmanaged fleet.Unmanaged, ok bool) {
	name := u.Name
	if len(u.Argv) > 0 && isEngine(u.Argv[0]) {
		name, ok = path.Base(u.Argv[0]), true
	}
	packaged := slices.ContainsFunc(packagedPatterns(), func(pattern string) bool {
		match, _ := path.Match(pattern, u.Name)
		return match
	})
	unmanaged = fleet.Unmanaged{Unit: u.Name, Kind: fleet.KindRedis, Engine: fleet.EngineRedis}
	if strings.HasPrefix(name, fleet.EngineValkey) {
		unmanaged.Engine = fleet.EngineValkey
	}
	if strings.Contains(name, "-sentinel") || slices.Contains(u.Argv, "--sentinel") || packaged && strings.Contains(u.Name, "-sentinel") {
		unmanaged.Kind = fleet.KindSentinel
	}
	if ok && path.IsAbs(u.Argv[0]) && path.Dir(u.Argv[0]) != "/usr/bin" {
		unmanaged.Program = u.Argv[0]
	}
	return unmanaged, ok || packaged
}

// plainPath matches paths that need no escaping in a unit file.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9._/@+-]+$`)

const changeSocket = ". The socket's clients need the new path. To apply it, " + restartSafely

// socketOf returns the configured Unix socket, or why it cannot be kept.
func socketOf(lines []redisconf.Directive) (fleet.Socket, []string) {
	file := ""
	for _, d := range lines {
		if d.Name == "unixsocket" && len(d.Args) == 1 {
			file = d.Args[0]
		}
	}
	if file == "" {
		return fleet.Socket{}, nil
	}
	if !plainPath.MatchString(file) {
		return fleet.Socket{}, []string{fmt.Sprintf("its socket %q (unixsocket) cannot be kept; use an absolute path of letters, digits "+
			"and . _ -%s", file, changeSocket)}
	}
	var st syscall.Stat_t
	if err := syscall.Lstat(file, &st); err != nil || st.Mode&syscall.S_IFMT != syscall.S_IFSOCK {
		return fleet.Socket{}, []string{"its socket " + file + " (unixsocket) is not visible to the agent, which has no access to /tmp " +
			"and /home; use a path under /run, or remove the line if no client uses it" + changeSocket}
	}
	return fleet.Socket{Path: file, UID: st.Uid, GID: st.Gid, Mode: uint32(os.FileMode(st.Mode).Perm())}, nil
}

func keepSocket(u *fleet.Unmanaged, lines []redisconf.Directive) {
	socket, why := socketOf(lines)
	u.Socket, u.Refused = socket, append(u.Refused, why...)
}

// liveNames returns the names of a running server's data files.
func liveNames(live map[string]string) rdb.Names {
	return rdb.Names{RDB: live["dbfilename"], AOF: live["appendfilename"], AOFDir: live["appenddirname"]}.OrDefault()
}

// dataElsewhere refuses a server whose data location was overridden, as on the command line. The move relies on conf.
func dataElsewhere(conf string, live map[string]string) []string {
	if conf == "" {
		return nil
	}
	names := liveNames(live)
	if err := apply.SameFiles(conf, live["dir"], names); err != nil {
		return []string{fmt.Sprintf("its data is in %s, but %s points to other data or cannot be read; save its running configuration "+
			"with CONFIG REWRITE", path.Join(live["dir"], names.RDB), conf)}
	}
	return nil
}
