package preflight

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// otherFact is a running Redis or Sentinel process.
type otherFact struct {
	pid, name, dir string
}

// programs returns the process names of servers and sentinels. The longest just fits the 15
// characters of comm (proc(5)). Command lines are never read, because they may contain passwords
// (hazard C5).
func programs() []string {
	return []string{"redis-server", "redis-sentinel", "valkey-server", "valkey-sentinel"}
}

func gatherOthers(_ context.Context, in *Input) ([]otherFact, error) {
	var facts []otherFact
	for _, file := range in.glob("/proc/[0-9]*/comm") {
		name, err := in.read(file)
		if err != nil || !slices.Contains(programs(), name) || in.child(path.Dir(file)) { // err: it has exited
			continue
		}
		dir, err := os.Readlink(in.path(path.Dir(file) + "/cwd"))
		if err != nil {
			dir = ""
		}
		facts = append(facts, otherFact{pid: path.Base(path.Dir(file)), name: name, dir: dir})
	}
	return facts, nil
}

// child reports whether process is our own child, such as an engine version probe.
func (in *Input) child(process string) bool {
	text, err := in.read(process + "/stat")
	// The name is in parentheses and may contain any character (proc(5)).
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	return err == nil && len(fields) > 1 && fields[1] == strconv.Itoa(os.Getpid())
}

func checkOtherServers(in *Input, facts []otherFact) Finding {
	var own int
	var others []string
	for _, f := range facts {
		id := fleet.InstanceID(filepath.Base(f.dir))
		if _, _, _, ours := id.Parts(); ours && (netport.Process{Dir: f.dir}).RunsIn(filepath.Join(in.Config.DataDir, string(id))) {
			own++
			continue
		}
		where := "owned by another user"
		if f.dir != "" {
			where = "in " + f.dir
		}
		others = append(others, fmt.Sprintf("%s (pid %s, %s)", f.name, f.pid, where))
	}
	if len(others) > 0 {
		return warn("identify it with systemctl status PID; redfleet adopt can take it over while it runs",
			"%s", strings.Join(others, ", "))
	}
	if own > 0 {
		return ok("%d running, all managed by redfleet", own)
	}
	return ok("none running")
}
