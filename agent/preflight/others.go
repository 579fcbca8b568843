package preflight

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// otherFact is a running Redis or Sentinel process.
type otherFact struct {
	pid       int
	name, dir string
}

// programs returns the process names of servers and sentinels. The longest just fits the 15
// characters of comm (proc(5)). Command lines are never read, because they may contain passwords
// (hazard C5).
func programs() []string {
	return []string{"redis-server", "redis-sentinel", "valkey-server", "valkey-sentinel"}
}

func gatherOthers(_ context.Context, in *Input) ([]otherFact, error) {
	proc, err := procfs.NewFS(in.path("/proc"))
	if err != nil {
		return nil, err
	}
	all, err := proc.AllProcs()
	var facts []otherFact
	for _, p := range all {
		name, _ := p.Comm() // empty if it has exited
		if !slices.Contains(programs(), name) || isOwnChild(p) {
			continue
		}
		dir, _ := p.Cwd() // empty if it is another user's
		facts = append(facts, otherFact{pid: p.PID, name: name, dir: dir})
	}
	return facts, err
}

// isOwnChild reports whether this process has started p, as it does to probe an engine's version.
func isOwnChild(p procfs.Proc) bool {
	stat, err := p.Stat()
	return err == nil && stat.PPID == os.Getpid()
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
		others = append(others, fmt.Sprintf("%s (pid %d, %s)", f.name, f.pid, where))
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
