package systemd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
)

// socketFiles returns the unit files, by relative path, that preserve an adopted instance's Unix
// socket. The sandboxed instance can neither create a socket outside its directory nor set the old
// owner, so systemd listens instead and forwards connections to the instance's port.
//
// The socket starts with redfleet's unit once the file at moved exists. Until then the old server
// owns it.
func socketFiles(g fleet.InstanceGoal, moved string) (map[string]string, error) {
	unit, err := UnitName(g.ID)
	if err != nil {
		return nil, err
	}
	const head = "# Written by redfleet: the unix socket of an adopted instance.\n[Unit]\n"
	name, s := "redfleet-socket-"+string(g.ID), g.Adopted.Socket
	return map[string]string{
		unit + ".d/20-redfleet-socket.conf": head + "Wants=" + name + ".socket\n",
		name + ".socket": head + fmt.Sprintf(`PartOf=%s
ConditionPathExists=%s

[Socket]
ListenStream=%s
SocketUser=%d
SocketGroup=%d
SocketMode=%04o
`, unit, moved, s.Path, s.UID, s.GID, s.Mode),
		name + ".service": head + fmt.Sprintf(`Requires=%s.socket
After=%[1]s.socket

[Service]
ExecStart=/lib/systemd/systemd-socket-proxyd --connections-max=10000 %s
LimitNOFILE=65536
DynamicUser=yes
`, name, fleet.Addr{Host: fleet.SocketHost, Port: g.Addr.Port}),
	}, nil
}

func writeSocket(g fleet.InstanceGoal, moved string) error {
	files, err := socketFiles(g, moved)
	if err != nil {
		return err
	}
	for name, text := range files {
		path := filepath.Join(unitDir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if _, err := replace(path, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}
