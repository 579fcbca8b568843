package member

import (
	"fmt"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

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
		m := &Member{Node: server.Node}
		m.Update(Input{PID: process.Process.Pid, Goal: fleet.InstanceGoal{Addr: server.Addr, Servers: servers,
			Sentinels: []fleet.Member{{Node: "n3", Addr: sentinel}}, Monitor: &fleet.Monitor{}}})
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
