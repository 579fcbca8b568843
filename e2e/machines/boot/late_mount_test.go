//go:build e2e

package boot

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// useVolume moves a joined node to the data_dir $1, on a volume at $2. Its mount waits briefly for /run/attached, and
// otherwise fails like that of a missing device.
const useVolume = `systemctl stop redfleet-agent
cd /etc/systemd/system
cat >attach.service <<'END'
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=timeout 5 sh -c 'until test -e /run/attached; do sleep 0.2; done'
END
echo "/srv/disk $2 none bind,nofail,x-systemd.requires=attach.service 0 0" >>/etc/fstab
mkdir -p "$2" redfleet-agent.service.d
printf '[Service]\nReadWritePaths=%s\n' "$1" >redfleet-agent.service.d/50-data.conf
ln -s volume /srv/link
mv /var/lib/redfleet/state /srv/disk
sed -i -e "1i data_dir = \"$1\"" -e '/^data_dir\|^state_dir/d' /etc/redfleet/agent.toml
touch /run/attached
systemctl daemon-reload
systemctl start "$2"
systemctl start redfleet-agent
redfleet join --proxy`

// upgradeUnits restarts the agent over the units of release 0.4.0, as a package upgrade does.
const upgradeUnits = `cd /etc/systemd/system
rm -f redfleet-mounts.* */redfleet-mounts.* redfleet-agent.service.d/10-redfleet.conf
sed -i /^RequiresMountsFor/d redfleet-*.d/10-redfleet.conf
systemctl daemon-reload
systemctl restart redfleet-agent
sync --file-system /srv/disk`

// TestLateMount checks that a synchronous group keeps its writes if its volumes are mounted late. Its nodes have the
// default data_dir, another one, and a symbolic link.
func TestLateMount(t *testing.T) {
	ctx := machinetest.Context(t, 15*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Create: func(_ string, o *machine.CreateOptions) {
		o.BlockDisks = map[string]int64{"/srv/disk": 2 << 30}
		o.Files = map[string]string{"/root/volume.sh": useVolume, "/root/upgrade.sh": upgradeUnits}
	}})
	f.Install(ctx, t)
	f.Join(ctx, t)
	for i, dirs := range [][2]string{
		{"/var/lib/redfleet", "/var/lib/redfleet"}, {"/srv/volume", "/srv/volume"}, {"/srv/volume", "/srv/link"},
	} {
		machinetest.Run(ctx, t, f.Nodes[i], "sh", "-e", "/root/volume.sh", dirs[1], dirs[0])
	}
	f.Apply(ctx, t, strings.Replace(f.Spec(""), "[[group]]", "[[group]]\ndurability = \"synchronous\"", 1), "--yes")
	f.WaitServing(ctx, t)
	before := f.Runs(ctx, t)
	f.Each(t, f.Nodes, func(n *machine.Node) error { return machinetest.Try(ctx, n, "sh", "-e", "/root/upgrade.sh") })
	f.WaitServing(ctx, t)
	machinetest.SameRuns(t, before, f.Runs(ctx, t))

	proxy := f.Connect(t, f.Nodes[0], machinetest.RedisPort+fleet.ProxyOffset, f.Password(ctx, t))
	w := writetest.Start(t, writetest.Unique(), 20*time.Millisecond, writetest.Set(proxy))
	serves := func() {
		f.WaitReplicated(ctx, t)
		f.WaitServing(ctx, t)
		w.WaitMore(t, 50)
	}
	serves()
	f.Each(t, f.Nodes, func(n *machine.Node) error { return n.CutPower(ctx) })
	bootWithLateVolume(ctx, t, "Dependency failed for", f.Nodes...)
	serves()
	for _, n := range f.Nodes {
		errtest.Must(t, n.Shutdown(ctx))
		bootWithLateVolume(ctx, t, "Starting attach.service", n)
		serves()
	}
	coverVolume(ctx, t, f, f.Nodes[1])
	serves()

	written := w.Stop().Acknowledged
	lost, err := written.Missing(ctx, proxy)
	errtest.Must(t, err)
	fmt.Printf("durability case=late-mount lost=%d\n", len(lost))
	if len(lost) > 0 {
		t.Errorf("%d of %d confirmed writes are lost; the first is %v", len(lost), len(written), lost[0])
	}
}

// bootWithLateVolume boots the nodes, and attaches each one's volume a second after systemd has logged a text.
func bootWithLateVolume(ctx context.Context, t *testing.T, logged string, nodes ...*machine.Node) {
	for _, n := range nodes {
		errtest.Must(t, n.Boot(ctx))
	}
	for _, n := range nodes {
		waittest.NoError(t, machinetest.ServingLimit, func() error {
			return machinetest.Try(ctx, n, "sh", "-c", `journalctl -b _PID=1 | grep -v journalctl | grep -q "$0"`, logged)
		})
		time.Sleep(time.Second)
		for _, unit := range []string{"redfleet-agent.service", machinetest.RedisUnit(), machinetest.SentinelUnit()} {
			if state := strings.TrimSpace(machinetest.Systemctl(ctx, n, "is-active", unit)); state != "inactive" {
				t.Fatalf("%s on %s is %s without its volume", unit, n.Name, state)
			}
		}
		machinetest.Run(ctx, t, n, "touch", "/run/attached")
	}
}

// coverVolume mounts an empty file system over a running server's, until the server has left the in-sync set.
func coverVolume(ctx context.Context, t *testing.T, f *machinetest.Fleet, n *machine.Node) {
	machinetest.Run(ctx, t, n, "mount", "-t", "tmpfs", "cover", "/srv/volume")
	waittest.NoError(t, machinetest.ServingLimit, func() error {
		a := f.Status(ctx, t, f.Nodes[0])
		if !strings.Contains(a.Reason, "covered by a mount") || len(a.InSync.Members) != 2 {
			return fmt.Errorf("the in-sync set is %v: %s", a.InSync.Members, a.Reason)
		}
		return nil
	})
	machinetest.Run(ctx, t, n, "umount", "/srv/volume")
}
