package systemd

import (
	"context"
	"fmt"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Version returns the running systemd's version, such as "252.30-1~deb12u2". It needs no
// privileges.
func Version(ctx context.Context) (string, error) {
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel() // also closes the connection
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	defer conn.Close()
	text, err := conn.GetManagerProperty("Version")
	if err != nil {
		return "", fmt.Errorf("querying the systemd version: %w", err)
	}
	return strings.Trim(text, `"`), nil
}
