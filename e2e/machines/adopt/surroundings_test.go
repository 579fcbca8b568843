//go:build e2e

package adopt

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// startHAProxy runs the host's HAProxy, with its libraries, on the first node.
func (b built) startHAProxy(ctx context.Context) {
	n, conf, loader := b.Nodes[0], haproxyConf, ""
	binary, err := exec.LookPath("haproxy")
	errtest.Must(b.t, err)
	libraries, err := exec.CommandContext(ctx, "ldd", binary).Output()
	errtest.Must(b.t, err)
	machinetest.Run(ctx, b.t, n, "mkdir", "/opt/haproxy")
	for _, path := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), binary) {
		content, err := os.ReadFile(path)
		errtest.Must(b.t, err)
		copied := "/opt/haproxy/" + filepath.Base(path)
		errtest.Must(b.t, n.PutFile(ctx, copied, content, 0o755))
		if strings.HasPrefix(filepath.Base(path), "ld-") {
			loader = copied
		}
	}
	for _, server := range b.Nodes {
		conf += fmt.Sprintf("\tserver %s %s:6379 check inter 3s\n", server.Name, server.Address)
	}
	write(ctx, b.t, n, "/opt/haproxy/haproxy.cfg", conf)
	machinetest.Run(ctx, b.t, n, "systemd-run", "--unit=haproxy", loader, "--library-path", "/opt/haproxy", "/opt/haproxy/haproxy",
		"-n", "100", "-f", "/opt/haproxy/haproxy.cfg")
}

// startNeighbors starts a second server on each node, in the directory of the first, and saves a key.
func (b built) startNeighbors(ctx context.Context) {
	for _, n := range b.Nodes {
		write(ctx, b.t, n, "/etc/redis/redis-other.conf", "port 6380\ndir /var/lib/redis\ndbfilename dump-6380.rdb\nbind 127.0.0.1\n")
		machinetest.Shell(ctx, b.t, n, "chown redis:redis /etc/redis/redis-other.conf && systemctl start redis-server@other && "+
			"redis-cli -e -p 6380 SET neighbor kept && redis-cli -e -p 6380 SAVE")
	}
}

// checkNeighbors checks that those servers still find their files.
func (b built) checkNeighbors(ctx context.Context) {
	for _, n := range b.Nodes {
		b.expectOutput(machinetest.Shell(ctx, b.t, n, "test -s /var/lib/redis/dump-6380.rdb && systemctl restart redis-server@other && "+
			"redis-cli -p 6380 GET neighbor"), "kept")
	}
}

// enableDefault gives the default user a password. Sentinels need a restart for that.
func (b built) enableDefault(ctx context.Context) {
	const rules = "default on >" + password + " ~* &* +@all"
	for _, n := range b.servers() {
		errtest.Must(b.t, b.runAs(ctx, n, 6379, "admin", adminPassword, "ACL SETUSER "+rules))
		errtest.Must(b.t, b.runAs(ctx, n, 6379, "admin", adminPassword, "CONFIG REWRITE"))
	}
	for _, n := range b.Nodes {
		machinetest.Shell(ctx, b.t, n, fmt.Sprintf("systemctl stop %s && sed -i '/^user default /d' /etc/redis/sentinel.conf && "+
			"echo 'requirepass %s' >>/etc/redis/sentinel.conf && systemctl start %[1]s", sentinel, password))
	}
}

// replaceInitScripts lets systemd start and track each instance, and restarts all six.
func (b built) replaceInitScripts(ctx context.Context) {
	stop := func(n *machine.Node, port int, mode string) {
		machinetest.Shell(ctx, b.t, n, fmt.Sprintf(`systemctl stop redis_%d && cd /etc/systemd/system && mkdir redis_%[1]d.service.d && `+
			`printf '[Service]\nRemainAfterExit=no\nPIDFile=/run/redis_%[1]d.pid\nExecStart=\nExecStart=/usr/local/bin/redis-server `+
			`/etc/redis/%[1]d.conf %s\n' >redis_%[1]d.service.d/tracked.conf && systemctl daemon-reload`, port, mode))
	}
	master := b.Nodes[0]
	for _, n := range b.Nodes[1:] {
		stop(n, 6379, "")
		machinetest.Run(ctx, b.t, n, "systemctl", "start", "redis_6379")
		b.awaitReplicas(ctx, master)
	}
	for _, n := range b.Nodes {
		stop(n, 26379, "--sentinel")
		machinetest.Run(ctx, b.t, n, "systemctl", "start", "redis_26379")
	}
	stop(master, 6379, "")
	for _, n := range b.Nodes {
		waittest.For(b.t, 2*time.Minute, "the sentinel on "+n.Name+" names the new master", func() bool {
			out, err := machinetest.Output(ctx, n, "redis-cli", "-p", "26379", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName)
			if err != nil || strings.HasPrefix(out, master.Address.String()+"\n") {
				return false
			}
			host, _, _ := strings.Cut(out, "\n") // the old master must not return as a second one
			machinetest.Shell(ctx, b.t, master, "echo replicaof "+host+" 6379 >>/etc/redis/6379.conf")
			return true
		})
	}
	machinetest.Run(ctx, b.t, master, "systemctl", "start", "redis_6379")
}
