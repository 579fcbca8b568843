package systemd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// agentHome is the StateDirectory of the agent's unit, which requires its mount whatever the settings are.
	agentHome = "/var/lib/redfleet"
	// maxLinks ends a loop of symbolic links.
	maxLinks = 40

	mountsHeader  = "# Written by redfleet whenever its agent starts.\n"
	mountsService = "redfleet-mounts.service"
	// mountsRetry is the text of mountsService. Restart= does not apply to a unit whose dependency has failed, and
	// systemd does not mount a device that appears after its timeout.
	mountsRetry = `[Unit]
Description=Start redfleet once its volumes are mounted
After=redfleet-retired.service

[Service]
ExecStart=/bin/sh -c 'until systemctl start redfleet-mounts.target; do sleep 5; done; \
  cd /etc/systemd/system/multi-user.target.wants && for unit in redfleet-*.service; do \
  [ "$$(systemctl is-enabled "$$unit")" != enabled ] || systemctl start --no-block "$$unit"; done'

[Install]
WantedBy=multi-user.target
`
)

// requireMounts adds a section that makes a unit wait for the volumes of the agent's directories, and of dir.
func (s *Supervisor) requireMounts(b *unitText, dir string) {
	var paths []string
	for _, dir := range []string{s.options.DataDir, s.options.StateDir, dir} {
		for hops := 0; dir != "" && hops < maxLinks; hops++ {
			paths, dir = append(paths, quote(filepath.Clean(dir))), followFirstLink(dir)
		}
	}
	slices.Sort(paths)
	b.WriteString("[Unit]\n")
	b.line("RequiresMountsFor", slices.Compact(paths)...)
}

// requireInstanceMounts adds requireMounts to an instance's drop-in, which must continue in the section of the service.
func (s *Supervisor) requireInstanceMounts(b *unitText, name fleet.InstanceID) {
	if s.options.DataDir != "" {
		s.requireMounts(b, filepath.Join(s.options.DataDir, string(name)))
		b.WriteString("[Service]\n")
	}
}

// followFirstLink returns path with its first symbolic link resolved, or "" if it has none. systemd compares paths
// literally, and each link can be on another volume. The target need not exist.
func followFirstLink(path string) string {
	dir, names := "/", strings.Split(path, "/")
	for i, name := range names {
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			if filepath.IsAbs(target) {
				dir = "/"
			}
			return filepath.Join(dir, target, filepath.Join(names[i+1:]...))
		}
		dir = filepath.Join(dir, name)
	}
	return ""
}

// writeMountUnits makes the agent's unit wait for its volumes, and installs mountsService below root.
func (s *Supervisor) writeMountUnits(root string) (changed bool, err error) {
	var required unitText
	if s.requireMounts(&required, agentHome); s.options.DataDir == "" || required.err != nil {
		return false, required.err
	}
	for name, text := range map[string]string{
		"redfleet-agent.service.d/" + dropInName: required.String(),
		"redfleet-mounts.target":                 required.String() + "Description=redfleet volumes\n",
		mountsService:                            mountsRetry,
	} {
		path := filepath.Join(root, name)
		errDir := os.MkdirAll(filepath.Dir(path), 0o755)
		written, errFile := replace(path, []byte(mountsHeader+text))
		changed, err = changed || written, errors.Join(err, errDir, errFile)
	}
	wants := filepath.Join(root, "multi-user.target.wants")
	err = errors.Join(err, os.MkdirAll(wants, 0o755))
	errLink := os.Symlink(filepath.Join(root, mountsService), filepath.Join(wants, mountsService))
	if errors.Is(errLink, fs.ErrExist) {
		return changed, err
	}
	return true, errors.Join(err, errLink)
}
