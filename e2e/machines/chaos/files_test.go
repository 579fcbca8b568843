//go:build e2e

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// garbage is the content of a damaged file. It starts with a zero byte, like a file that lost its
// blocks. Sentinel treats such a file as empty.
const garbage = "\\000 this is no file of anybody \\377"

func diskKinds() []kind {
	return []kind{
		{"full disk on master", always, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return r.fullDisk(n), err
		}},
		{"full disk anywhere", sometimes, func(_ context.Context, r *run) (*fault, error) { return r.fullDisk(r.randomNode()), nil }},
		{"folders not writable", sometimes, func(_ context.Context, r *run) (*fault, error) { return r.notWritable(r.randomNode()), nil }},
		{"read-only disk", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return r.readOnlyDisk(n), err
		}},
		{"lost data of replicas", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaUnits(ctx)
			return lostData(places, harmless), err
		}},
		{"lost data of masters", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterUnits(ctx)
			return lostData(places, crash), err
		}},
	}
}

// unwritable returns the claim for a master that cannot write to disk. PING fails, so Sentinel
// fails over, and the old master resumes once the disk is writable.
func unwritable(g group) history.Claim { return stalled(g) }

// fullDisk returns a fault that fills n's disk. Replicas and servers with appendfsync always exit,
// and systemd restarts them. A Redis 7.0 that has synced since it started damages its AOF after a
// short write (hazard D2). Its agent repairs that at most once a minute, and the next fault can come
// sooner, so healing rewrites every AOF.
func (r *run) fullDisk(n *machine.Node) *fault {
	return &fault{target: n.Name, hold: 4 * time.Second, claim: unwritable, touches: touchesOf(r.serversOn(n)),
		start: func(ctx context.Context) error { return n.FillDisk(ctx, dataDir) },
		heal: func(ctx context.Context) error {
			if err := n.FreeDisk(dataDir); err != nil {
				return err
			}
			for _, g := range r.groups {
				server := g.servers[n]
				if server == nil {
					continue
				}
				if err := shell(ctx, n, moveDamagedAOF(g.on(n))); err != nil {
					return err
				}
				if err := waittest.Poll(ctx, recoveryLimit, func() error { return rewritten(ctx, server) }); err != nil {
					return fmt.Errorf("group %s: %w", g.name, err)
				}
			}
			return nil
		}}
}

// rewritten runs BGREWRITEAOF to completion.
func rewritten(ctx context.Context, server *goredis.Client) error {
	if err := server.BgRewriteAOF(ctx).Err(); err != nil {
		return err // loading, or already rewriting
	}
	var info *goredis.StringCmd
	err := waittest.Poll(ctx, recoveryLimit, func() error {
		info = server.Info(ctx, "persistence")
		if strings.Contains(info.Val(), "aof_rewrite_in_progress:1") || strings.Contains(info.Val(), "aof_rewrite_scheduled:1") {
			return errors.New("the AOF rewrite has not finished")
		}
		return nil
	})
	if err == nil && !strings.Contains(info.Val(), "aof_last_bgrewrite_status:ok") {
		return errors.Join(errors.New("the AOF rewrite failed"), info.Err())
	}
	return err
}

// notWritable returns a fault that makes n's instance directories read-only. The instances are not
// root, so saves and rewrites fail, but open files stay writable. A replica whose save fails exits
// ("Replica was unable to write command to disk"), as on a full disk.
func (r *run) notWritable(n *machine.Node) *fault {
	servers, dirs := r.serversOn(n), ""
	for _, ref := range servers {
		dirs += " " + ref.dir + " " + ref.dir + "/appendonlydir"
	}
	for _, ref := range r.sentinelsOn(n) {
		dirs += " " + ref.dir
	}
	return &fault{target: n.Name, hold: 4 * time.Second, claim: unwritable, touches: touchesOf(servers),
		start: func(ctx context.Context) error { return shell(ctx, n, "chmod u-w"+dirs) },
		heal:  func(ctx context.Context) error { return shell(ctx, n, "chmod u+w"+dirs) }}
}

// readOnlyDisk returns a fault that turns n's disk read-only while files are open, as after an I/O
// error. Unsynced data is lost. Healing follows the manual: power off, check the disk, boot, and
// move aside any damaged AOF, whose last blocks may be zeros.
func (r *run) readOnlyDisk(n *machine.Node) *fault {
	return &fault{target: n.Name, hold: 4 * time.Second, claim: unwritable, touches: allOf([]*machine.Node{n}),
		start: func(context.Context) error { return n.BreakDisk(dataDir) },
		heal: func(ctx context.Context) error {
			if err := n.PowerOff(ctx); err != nil {
				return err
			}
			if err := n.RepairDisk(ctx, dataDir); err != nil {
				return err
			}
			if err := n.BootAgain(ctx); err != nil {
				return err
			}
			for _, ref := range r.serversOn(n) {
				if err := shell(ctx, n, moveDamagedAOF(ref)); err != nil {
					return err
				}
			}
			return nil
		}}
}

// moveDamagedAOF returns a shell command that moves a damaged AOF aside if the server does not
// start within 5 s.
func moveDamagedAOF(r unitRef) string {
	return fmt.Sprintf("for i in $(seq 50); do systemctl --quiet is-active %s && exit 0; sleep 0.1; done; cd %s && "+
		"{ redis-check-aof appendonlydir/appendonly.aof.manifest >&2 || mv appendonlydir appendonlydir.damaged.$$; }", r.unit, r.dir)
}

// lostData returns a fault that deletes the servers' directories and kills the servers.
func lostData(places []unitRef, claim func(group) history.Claim) *fault {
	f := killed(places, claim)
	f.start = func(ctx context.Context) error {
		for _, r := range places {
			if err := machinetest.Try(ctx, r.node, "rm", "-rf", r.dir); err != nil {
				return err
			}
		}
		return signalAll(ctx, places, "KILL")
	}
	return f
}

func fileKinds() []kind {
	return []kind{
		{"corrupt sentinel.conf", sometimes, func(_ context.Context, r *run) (*fault, error) {
			places := r.sentinelsOn(r.randomNode())
			return corrupted(places, filesOf(places, "sentinel.conf"), harmless), nil
		}},
		{"corrupt redis.conf", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaUnits(ctx)
			return corrupted(places, filesOf(places, "redis.conf"), harmless), err
		}},
		{"corrupt goal cache", sometimes, func(_ context.Context, r *run) (*fault, error) {
			n := r.randomNode()
			return corrupted([]unitRef{{node: n, unit: agentUnit}}, []string{dataDir + "/state/goal.json"}, harmless), nil
		}},
		{"corrupt instance state", sometimes, func(_ context.Context, r *run) (*fault, error) {
			n := r.randomNode()
			return corrupted([]unitRef{{node: n, unit: agentUnit}}, []string{dataDir + "/state/instances/" + path.Base(r.serversOn(n)[0].dir) + ".json"}, harmless), nil
		}},
	}
}

func filesOf(places []unitRef, name string) (files []string) {
	for _, r := range places {
		files = append(files, r.dir+"/"+name)
	}
	return files
}

// corrupted returns a fault that overwrites a file of each process and kills the process, so that
// it reads the file. If the file is not repaired automatically, healing follows the manual: it
// moves the file aside, or removes the sentinel's directory.
func corrupted(places []unitRef, files []string, claim func(group) history.Claim) *fault {
	f := killed(places, claim)
	f.hold = 4 * time.Second
	file := func(i int) string { return files[min(i, len(files)-1)] }
	f.start = func(ctx context.Context) error {
		for i, r := range places {
			if err := shell(ctx, r.node, fmt.Sprintf("test -f %[1]s && printf '%[2]s' > %[1]s", file(i), garbage)); err != nil {
				return err
			}
		}
		return signalAll(ctx, places, "KILL")
	}
	f.heal = func(ctx context.Context) error {
		for i, r := range places {
			repair := fmt.Sprintf("mv %[1]s %[1]s.damaged", file(i))
			if strings.HasSuffix(file(i), "/sentinel.conf") { // as status advises
				repair = fmt.Sprintf("{ systemctl stop %s; rm -r %s; }", r.unit, path.Dir(file(i)))
			}
			if err := shell(ctx, r.node, fmt.Sprintf("! grep -q 'this is no file' %s || %s", file(i), repair)); err != nil {
				return err
			}
		}
		return nil
	}
	return f
}
