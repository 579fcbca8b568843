package distro

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// refuseOverlaps refuses instances that share files, since moving one would take the other's (promise data-wins). found
// includes adopted instances that have not moved, and files has the names of their data files.
func refuseOverlaps(found []fleet.Unmanaged, files []rdb.Names) {
	for i := range found {
		u := &found[i]
		for j, other := range found {
			directive := ""
			if i != j && u.Redis != nil && other.Kind == fleet.KindRedis && u.Dir == other.Dir {
				directive = sharedName(*u, other, files[i].OrDefault(), files[j].OrDefault())
			}
			switch {
			case directive != "":
				u.Refused = append(u.Refused, fmt.Sprintf("%s also stores its data in %s, with the same %s, and would lose it "+
					"in a move; give each instance its own %[3]s: stop it as a replica, change its file, and start it",
					other.Unit, u.Dir, directive))
			case i != j && u.Conf != "" && u.Conf == other.Conf:
				u.Refused = append(u.Refused, fmt.Sprintf("%s also uses %s; give each instance its own file, and restart it "+
					"as a replica", other.Unit, u.Conf))
			}
		}
	}
}

// sharedName returns the directive by which two servers in one directory use the same file, or "". They may share an AOF
// directory, because its files are named after appendfilename.
func sharedName(a, b fleet.Unmanaged, ofA, ofB rdb.Names) string {
	if ofA.RDB == ofB.RDB || ofA.RDB == ofB.AOF || ofA.AOF == ofB.RDB {
		return "dbfilename"
	}
	if ofA.AOF != ofB.AOF || !mayUseAOF(a) || !mayUseAOF(b) {
		return ""
	}
	// Before Redis 7, the AOF is a single file outside the AOF directory.
	if _, err := os.Lstat(filepath.Join(a.Dir, ofA.AOF)); err == nil || ofA.AOFDir == ofB.AOFDir {
		return "appendfilename"
	}
	return ""
}

// mayUseAOF returns false only if a server has its AOF off, and would also start that way.
func mayUseAOF(u fleet.Unmanaged) bool {
	set, err := readSettings([]string{u.Program, u.Conf}, false)
	return err != nil || u.Redis == nil || u.Redis.Config.Persistent() || strings.EqualFold(set.value("appendonly"), "yes")
}

// SharesAOF reports whether another server, running or not, has the directory of an adopted one and the appendfilename
// name. A server whose configuration has no absolute dir is assumed to have that directory.
func (list Units) SharesAOF(ctx context.Context, of fleet.Origin, name string) (bool, error) {
	units, err := list(ctx, unitPatterns()...)
	if err != nil {
		return false, err
	}
	for _, u := range units {
		u.Argv = engineCommand(u.Argv)
		if other, ok := engineAndKind(u); !ok || other.Kind != fleet.KindRedis || u.Masked || u.Name == of.Unit {
			continue
		}
		set, err := readSettings(u.Argv, false)
		if err != nil && !u.Running {
			continue
		}
		if set.names.OrDefault().AOF == name && (!filepath.IsAbs(set.value("dir")) || sameDir(set.dir, of.Dir)) {
			return true, nil
		}
	}
	return false, nil
}

func sameDir(a, b string) bool {
	ofA, errA := os.Stat(a)
	ofB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(ofA, ofB)
}
