// Package systemd contains redfleet's unit files and runs instances as systemd units over D-Bus.
//
// The instance redis-main-6379 runs as redfleet-redis@main-6379.service. Host-specific settings go
// into a drop-in, so that packages can replace the template.
package systemd

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

//go:embed *.service
var files embed.FS

// Files returns the unit files by name, for installation in /usr/lib/systemd/system.
func Files() (map[string][]byte, error) {
	names, err := fs.Glob(files, "*.service")
	if err != nil {
		return nil, err
	}
	out := map[string][]byte{}
	for _, name := range names {
		if out[name], err = files.ReadFile(name); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// UnitName returns the unit name of an instance, or an error if id is invalid.
func UnitName(id fleet.InstanceID) (string, error) {
	kind, rest, _ := strings.Cut(string(id), "-")
	switch {
	case kind != string(fleet.KindRedis) && kind != string(fleet.KindSentinel),
		rest == "", path.Base(rest) != rest, strings.Trim(rest, letters) != "":
		return "", fmt.Errorf("%q is not a valid instance name for a unit: expected redis-GROUP-PORT or sentinel-GROUP-PORT", id)
	}
	return fmt.Sprintf("redfleet-%s@%s.service", kind, rest), nil
}

// letters lists the characters of group names and ports. None needs escaping in a unit name.
const letters = "abcdefghijklmnopqrstuvwxyz0123456789-"
