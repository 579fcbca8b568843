package systemd

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// hiddenDir returns the real path of the directory in which a unit sees only its own entry, or "" if there is none.
func (s *Supervisor) hiddenDir() string {
	if dir := realPath(s.options.DataDir); s.options.DataDir != "" && dir != "/" {
		return dir
	}
	return ""
}

// realPath resolves symbolic links, as far as the path exists.
func realPath(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return filepath.Clean(path)
}

// isolate covers the data directory with an empty file system, and mounts the instance's own directory into it. All
// instances run as one user, so file permissions do not separate them.
func (s *Supervisor) isolate(b *unitText, name fleet.InstanceID) {
	hidden := s.hiddenDir()
	if hidden == "" {
		return
	}
	b.line("TemporaryFileSystem", quote(strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace(hidden)+":ro"))
	// If the directory is a link, the engine has written the link's target into its configuration.
	own := filepath.Join(hidden, string(name))
	for _, dir := range slices.Compact([]string{own, realPath(own)}) {
		b.line("BindPaths", quote("-"+dir))
	}
	for _, engine := range []string{s.options.RedisServer, s.options.ValkeyServer, s.options.EnginesDir} {
		for _, dir := range []string{filepath.Clean(s.options.DataDir), hidden} {
			if rest, inside := strings.CutPrefix(filepath.Clean(engine), dir+"/"); inside {
				top, _, _ := strings.Cut(rest, "/") // its libraries may be next to its bin directory
				b.line("BindReadOnlyPaths", quote("-"+filepath.Join(hidden, top)))
				break
			}
		}
	}
}
