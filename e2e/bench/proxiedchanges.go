package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// proxyPort is the group's write port on each proxy.
const proxyPort = fleet.DefaultPort + fleet.ProxyOffset

// proxiedChange is something that happens to the master or to the proxies.
type proxiedChange struct {
	name   string
	rounds int
	// together starts all applications on the same proxy.
	together bool
	// do returns when the change is complete.
	do func(context.Context, *proxiedRound) error
}

// proxiedRound is one run of a change.
type proxiedRound struct {
	*proxiedLab
	apps []*application
	// master is the master's node, and proxy the node that the first application started on.
	master, proxy int
	// promoted is when a new master first accepted a direct write after a crash.
	promoted time.Time
}

func proxiedChanges() []proxiedChange {
	return []proxiedChange{
		{name: "failover", rounds: 20, do: func(ctx context.Context, r *proxiedRound) error {
			return r.movesMaster(ctx, "failover", masterName, "--yes")
		}},
		{name: "drain", rounds: 3, do: func(ctx context.Context, r *proxiedRound) error {
			if err := r.movesMaster(ctx, "drain", nodeName(r.master)); err != nil {
				return err
			}
			_, err := r.run(ctx, "undrain", nodeName(r.master))
			return err
		}},
		// The skipped gates measure the host, which the benchmark keeps busy.
		{name: "restart", rounds: 3, do: func(ctx context.Context, r *proxiedRound) error {
			return r.movesMaster(ctx, "restart", masterName, "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,latency", "--timeout", "3m")
		}},
		{name: "crash", rounds: 10, do: crashMaster},
		{name: "upgrade", rounds: 5, do: upgradeProxies},
		{name: "move", rounds: 3, together: true, do: moveProxy},
	}
}

// movesMaster runs a command that must move the master.
func (r *proxiedRound) movesMaster(ctx context.Context, args ...string) error {
	if _, err := r.run(ctx, args...); err != nil {
		return err
	}
	now, err := r.group.awaitHealthy(ctx)
	if err == nil && now == r.master {
		return fmt.Errorf("the master is still on %s", nodeName(now))
	}
	return err
}

func crashMaster(ctx context.Context, r *proxiedRound) error {
	began := time.Now()
	if err := r.signalServer(r.master, syscall.SIGKILL); err != nil {
		return err
	}
	took, err := r.group.firstWrite(ctx, r.master, began)
	r.promoted = began.Add(took)
	return err
}

// upgradeProxies reloads all proxies simultaneously, as a package upgrade would.
func upgradeProxies(ctx context.Context, r *proxiedRound) error {
	// The addresses in auxv change with each exec (proc_pid_auxv(5)).
	layout := func(pid int) ([]byte, error) { return os.ReadFile(fmt.Sprintf("/proc/%d/auxv", pid)) }
	pids, before := make([]int, r.nodes), make([][]byte, r.nodes)
	for i := range r.nodes {
		var err error
		if pids[i], err = r.proxyOn(i + 1); err != nil {
			return err
		}
		if before[i], err = layout(pids[i]); err != nil {
			return err
		}
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGUSR2); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for i, pid := range pids {
		err := pollFor(ctx, "the proxy of "+nodeName(i+1)+" has reloaded with the same PID", func() (bool, error) {
			now, err := layout(pid)
			return len(now) > 0 && !bytes.Equal(now, before[i]), err
		})
		if err != nil {
			return err
		}
		if err := awaitProxy(ctx, r.m.host(i+1)); err != nil {
			return err
		}
	}
	return nil
}

// moveProxy stops a proxy and restarts it once all applications write through other proxies.
func moveProxy(ctx context.Context, r *proxiedRound) error {
	pid, err := r.proxyOn(r.proxy)
	if err != nil {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	err = pollFor(ctx, "the proxy has exited", func() (bool, error) {
		argv, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return len(argv) == 0, nil
	})
	if err != nil {
		return err
	}
	if err := writeOn(ctx, r.apps); err != nil {
		return err
	}
	if err := r.start(ctx, r.proxy); err != nil {
		return err
	}
	return awaitProxy(ctx, r.m.host(r.proxy))
}

// proxyOn returns the PID of a node's proxy.
func (l *lab) proxyOn(node int) (int, error) {
	list, err := processes()
	if err != nil {
		return 0, err
	}
	for _, p := range list {
		if len(p.argv) > 1 && p.argv[1] == "proxy" && p.under(filepath.Join(l.dir, nodeName(node))) {
			return p.pid, nil
		}
	}
	return 0, fmt.Errorf("no proxy is running on %s", nodeName(node))
}

// awaitProxy waits until the proxy on host is ready.
func awaitProxy(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	url := "http://" + net.JoinHostPort(host, strconv.Itoa(fleet.ProxyHTTPPort)) + "/ready"
	return poll(ctx, 20*time.Millisecond, "the proxy at "+host+" is ready", func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
}
