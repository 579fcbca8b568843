package synchronous

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func inspectHost(pid int) kernel.Activity { return kernel.Inspect(os.DirFS("/"), pid) }

// An exit takes seconds only with gigabytes of memory. A stopped server stands in for the open sockets, and a zombie for the
// process without memory.
func TestAnExitingMasterIsNotBusy(t *testing.T) {
	t.Parallel()
	master, masterAddr := redistest.Serve(t, t.TempDir(), "")
	_, replicaAddr := redistest.Serve(t, t.TempDir(), "", fmt.Sprint("replicaof ", masterAddr.Host, " ", masterAddr.Port))
	sentinel := fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	conf := redistest.Write(t, t.TempDir(), "sentinel.conf", fmt.Appendf(nil, "bind %s\nport %d\n", sentinel.Host, sentinel.Port))
	redistest.Start(t, conf, sentinel.String(), "", "--sentinel")
	process := exec.CommandContext(t.Context(), "sleep", "600")
	errtest.Must(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() })

	var work sync.WaitGroup
	defer work.Wait()
	var groups []*group
	servers := []fleet.Member{{Node: "n1", Addr: masterAddr}, {Node: "n2", Addr: replicaAddr}}
	for _, server := range servers {
		m := &Member{Node: server.Node, Inspect: inspectHost}
		m.Update(Input{PID: process.Process.Pid, Goal: fleet.InstanceGoal{Addr: server.Addr, Servers: servers,
			Sentinels: []fleet.Member{{Node: "n3", Addr: sentinel}}, Monitor: &fleet.Monitor{DownAfter: fleet.Duration(time.Hour)}}})
		groups = append(groups, (*group)(nil).reconnect(t.Context(), m, m.input.Load(), &work))
	}
	defer groups[0].close()
	defer groups[1].close()
	seen := func() insync.Server {
		_, peers, _ := groups[1].poll(t.Context())
		return peers[0]
	}
	waittest.For(t, waittest.Limit, "both agents have seen the master", func() bool {
		own, _, _ := groups[0].poll(t.Context())
		return own.Master && seen().Master
	})

	pid, err := strconv.Atoi(master.Info("process_id"))
	errtest.Must(t, err)
	errtest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	waittest.For(t, waittest.Limit, "the master counts as busy while its process lives", func() bool {
		s := seen()
		return s.Reachable && time.Since(s.AskedAt) > 3*announceInterval
	})
	errtest.Must(t, process.Process.Kill())
	waittest.For(t, waittest.Limit, "the other agent learns of the crash", func() bool {
		return !seen().Reachable && groups[1].peers[0].client.Reachable()
	})
}

// zombie returns a process that exists but has no memory.
func zombie(t *testing.T) int {
	process := exec.CommandContext(t.Context(), "true")
	errtest.Must(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() })
	waittest.For(t, waittest.Limit, "the process has exited", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", process.Process.Pid))
		return strings.Contains(string(status), "(zombie)")
	})
	return process.Process.Pid
}

func TestOnlyAnExitingSilentMasterIsReportedAsCrashed(t *testing.T) {
	const noSuchProcess = 1 << 30
	exiting := zombie(t)
	type testCase struct {
		pid              int
		replica, replies bool
		want             []string
	}
	eachCase(t, map[string]testCase{
		"an exiting master":      {pid: exiting, want: []string{"CLIENT SETNAME " + crashPrefix + "run-n1"}},
		"a busy master":          {pid: os.Getpid()},
		"a process that is gone": {pid: noSuchProcess},
		"a master that replies":  {pid: exiting, replies: true},
		"an exiting replica":     {pid: exiting, replica: true},
	}, func(r *rig, tc testCase) {
		if r.in.PID = tc.pid; tc.replica {
			r.beginWith(r.n2)
		}
		if r.run(0); !tc.replies {
			r.n1.delay = time.Minute
		}
		r.run(announceInterval)
		r.expectLines("commands", slices.Compact(r.sentinel.commands), tc.want...)
	})
}

func TestCrashNoteAppliesOnlyToItsSilentMaster(t *testing.T) {
	type testCase struct {
		runID            string
		replica, replies bool
		want             bool
	}
	eachCase(t, map[string]testCase{
		"the crashed master":    {runID: "run-n2", want: true},
		"another process":       {runID: "run-earlier"},
		"a master that replies": {runID: "run-n2", replies: true},
		"a replica":             {runID: "run-n2", replica: true},
	}, func(r *rig, tc testCase) {
		r.in.PID, r.sentinel.clients = os.Getpid(), "user=default name="+crashPrefix+tc.runID+"\n"
		if !tc.replica {
			r.beginWith(r.n2)
		}
		if r.run(0); !tc.replies {
			r.n2.delay = time.Minute
		}
		r.run(announceInterval)
		r.expect("n2 counts as crashed", r.member.group.peers[0].final.Load() != nil, tc.want)
	})
}

func TestReplyIsOverdueAfterTwoIntervals(t *testing.T) {
	withRig(t, func(r *rig) {
		last := &insync.Server{Master: true, AskedAt: time.Now().Add(-2 * maxInterval)}
		r.expect("at two intervals", isSilentMaster(last), false)
		time.Sleep(time.Nanosecond)
		r.expect("after them", isSilentMaster(last), true)
	})
}
