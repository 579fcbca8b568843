package systemd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/fleet"
)

// unitDir is where redfleet writes unit files. Packages use /usr/lib/systemd/system.
const unitDir = "/etc/systemd/system"

// dropInName sorts before an operator's own drop-ins, which therefore win.
const dropInName = "10-redfleet.conf"

// defaultConfig is the settings file that the packaged unit's boot fence reads.
const defaultConfig = "/etc/redfleet/agent.toml"

// write installs the unit's drop-in, and the template if no package provides it. It reports whether
// anything changed.
func (s *Supervisor) write(unit string, u fleet.Unit) (changed bool, err error) {
	text, err := s.dropIn(u)
	if err != nil {
		return false, err
	}
	dir := filepath.Join(unitDir, unit+".d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return false, fmt.Errorf("creating the unit's drop-in directory: %w", err)
	}
	changed, err = replace(filepath.Join(dir, dropInName), []byte(text))
	if err != nil {
		return false, err
	}
	st, err := s.read(s.ctx, u.Name)
	if err != nil || st.fragment != "" || st.load == "masked" {
		return changed, err
	}
	name := unit[:strings.IndexByte(unit, '@')+1] + ".service"
	template, err := files.ReadFile(name)
	if err != nil {
		return false, err
	}
	installed, err := replace(filepath.Join(unitDir, name), template)
	return changed || installed, err
}

// replace atomically writes a file if its content differs.
func replace(path string, text []byte) (changed bool, err error) {
	old, err := os.ReadFile(path) //nolint:gosec // the unit's directory is owned by root
	switch {
	case err == nil && bytes.Equal(old, text):
		return false, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	}
	// The agent's umask would hide the file, and systemd warns each time that it reads such a file.
	if err := renameio.WriteFile(path, text, 0o644, renameio.IgnoreUmask()); err != nil { //nolint:gosec // unit files are for all to read
		return false, fmt.Errorf("writing the unit file: %w", err)
	}
	return true, nil
}

// dropIn returns the host-specific settings of a unit. They must contain no secrets, because unit
// files are world-readable (promise secrets-stay-secret).
func (s *Supervisor) dropIn(u fleet.Unit) (string, error) {
	var b unitText
	b.WriteString("# Written by redfleet whenever it starts the unit. Put your own settings in another\n# file in this directory, such as 50-local.conf, or use systemctl edit.\n[Service]\n")
	if s.options.User != "" {
		b.line("User", s.options.User)
		b.line("Group", s.options.User)
	}
	b.line("WorkingDirectory", "-"+u.Dir)
	b.line("ReadWritePaths", quote("-"+u.Dir))
	if instance, ok := strings.CutPrefix(string(u.Name), string(fleet.KindRedis)+"-"); ok {
		// The Unix socket needs these, and an upgrade without a package keeps an older template that lacks them.
		b.line("RuntimeDirectory", "redfleet-redis/"+instance)
		b.line("RuntimeDirectoryPreserve", "yes")
	}
	s.isolate(&b, u.Name)
	s.fenceCommands(&b, u.Name)
	b.line("ExecStart")
	argv := make([]string, len(u.Argv))
	for i, word := range u.Argv {
		argv[i] = strings.ReplaceAll(quote(word), "$", "$$") // prevent variable expansion
	}
	b.line("ExecStart", argv...)
	serviceType(&b, u.Argv[0])
	if u.Log != "" {
		b.line("StandardOutput", "append:"+u.Log)
		b.line("StandardError", "append:"+u.Log)
	}
	s.requireInstanceMounts(&b, u.Name)
	return b.String(), b.err
}

// unitText builds a unit file.
type unitText struct {
	strings.Builder
	// err is set if a value cannot be written to a unit file.
	err error
}

func (t *unitText) line(key string, words ...string) {
	for i, w := range words {
		if strings.ContainsFunc(w, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			t.err = fmt.Errorf("%q cannot be used in a unit file: it contains a control character", w)
		}
		words[i] = strings.ReplaceAll(w, "%", "%%")
	}
	t.WriteString(key + "=" + strings.Join(words, " ") + "\n")
}

// fenceCommands replaces the commands that a server's unit runs as root, if those of the template would not work.
func (s *Supervisor) fenceCommands(b *unitText, name fleet.InstanceID) {
	binary, config := "/usr/bin/redfleet", ""
	if s.options.Config != "" && s.options.Config != defaultConfig {
		config = " --config " + quote(s.options.Config)
	}
	if !strings.HasPrefix(string(name), string(fleet.KindRedis)+"-") || config == "" && s.hiddenDir() == "" {
		return
	}
	if s.hiddenDir() != "" {
		// TemporaryFileSystem applies to "+" commands too. The fence needs the agent's state, and it must notice
		// if the instance's directory is created or replaced while it waits.
		binary = "/usr/bin/nsenter --mount=/proc/1/ns/mnt " + binary
	}
	b.line("ExecStartPre")
	b.line("ExecStartPre", "+"+binary, "fence", string(name)+config)
	b.line("ExecStop")
	b.line("ExecStop", "-+"+binary, "yield", string(name)+config)
	b.line("ExecStop", "-+/usr/bin/redfleet", "terminate", string(name)) // nsenter would leave the working directory
	b.line("NotifyAccess", "exec")
}

// quote quotes word as a single argument (systemd.syntax(7), "QUOTING").
func quote(word string) string {
	r := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	return `"` + r.Replace(word) + `"`
}
