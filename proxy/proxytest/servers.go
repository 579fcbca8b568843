package proxytest

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// Host is the listen address of all test servers.
const Host = "127.0.0.1"

// Server is a real server or sentinel process.
type Server struct {
	*redistest.Proc
	Addr fleet.Addr
}

// Start starts a server with extra configuration lines.
func Start(t testing.TB, lines ...string) Server {
	t.Helper()
	return start(t, "redis.conf", append([]string{"masterauth " + Password, `save ""`, "repl-diskless-sync-delay 0"}, lines...))
}

func start(t testing.TB, file string, lines []string, args ...string) Server {
	t.Helper()
	addr := fleet.Addr{Host: Host, Port: redistest.FreePort(t, Host)}
	conf := fmt.Sprintf("bind %s\nport %d\nrequirepass %s\n%s\n", Host, addr.Port, Password, strings.Join(lines, "\n"))
	return Server{redistest.Start(t, redistest.Write(t, t.TempDir(), file, []byte(conf)), addr.String(), Password, args...), addr}
}

// Freeze stops the server's process until resume is called.
func (s Server) Freeze() (resume func()) {
	pid, _ := strconv.Atoi(s.Info("process_id"))
	if pid <= 0 {
		panic("the server reports no process ID")
	}
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	return func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
}

// Follow makes s a replica of master and waits until it is in sync.
func (s Server) Follow(t testing.TB, master Server) Server {
	t.Helper()
	s.Do("REPLICAOF", master.Addr.Host, master.Addr.Port)
	s.AwaitInSync(t, master)
	return s
}

// AwaitInSync waits until s has caught up with master.
func (s Server) AwaitInSync(t testing.TB, master Server) {
	t.Helper()
	waittest.For(t, waittest.Limit, "the replica is linked", func() bool { return s.Info("master_link_status") == "up" })
	master.Do("PUBLISH", "in-sync", "")
	waittest.For(t, waittest.Limit, "the replica is in sync", func() bool { return s.Info("master_repl_offset") == master.Info("master_repl_offset") })
}

// Sentinel starts a sentinel that monitors master as "main" and never fails over automatically.
func Sentinel(t testing.TB, master Server) Server {
	t.Helper()
	return start(t, "sentinel.conf", []string{fmt.Sprintf("sentinel monitor main %s %d 9", Host, master.Addr.Port)}, "--sentinel")
}

// PointAt points the sentinel at another master.
func (s Server) PointAt(master Server) {
	s.Do("SENTINEL", "REMOVE", "main")
	s.Do("SENTINEL", "MONITOR", "main", Host, master.Addr.Port, 9)
}

// Cluster starts a cluster of masters with evenly divided slots.
func Cluster(t testing.TB, masters int) (servers []Server) {
	t.Helper()
	bus := make([]int, masters)
	for i := range masters {
		bus[i] = redistest.FreePort(t, Host)
		s := Start(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", bus[i]))
		s.Do("CLUSTER", "ADDSLOTSRANGE", i*fleet.SlotCount/masters, (i+1)*fleet.SlotCount/masters-1)
		s.Do("CLUSTER", "SET-CONFIG-EPOCH", i+1)
		for j, other := range servers {
			s.Do("CLUSTER", "MEET", Host, other.Addr.Port, bus[j])
		}
		servers = append(servers, s)
	}
	for _, s := range servers {
		waittest.For(t, waittest.Limit, "the cluster serves", func() bool { return strings.Contains(fmt.Sprint(s.Do("CLUSTER", "INFO")), "cluster_state:ok") })
	}
	return servers
}

// RouteOf returns a route for the group "main".
func RouteOf(topology fleet.Topology, servers, sentinels []Server) fleet.Route {
	r := fleet.Route{Format: fleet.Format, Group: "main", GroupID: "1", Topology: topology, Port: fleet.DefaultPort, MasterName: "main"}
	for _, s := range servers {
		r.Servers = append(r.Servers, fleet.Member{Addr: s.Addr})
	}
	for _, s := range sentinels {
		r.Sentinels = append(r.Sentinels, fleet.Member{Addr: s.Addr})
	}
	return r
}
