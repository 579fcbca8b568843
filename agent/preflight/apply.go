package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Labels for the side effects of a fix.
const (
	LabelFile  effect.Label = "preflight: write a file of kernel settings"
	LabelApply effect.Label = "preflight: bring a kernel setting into force"
)

// Labels returns the package's effect labels.
func Labels() []effect.Label { return []effect.Label{LabelFile, LabelApply} }

// Apply atomically writes the fix's files and runs its commands, continuing after failures. It
// returns a message for each file and setting. ok is false if a setting did not take effect or will
// not survive a reboot.
func (f Fix) Apply(ctx context.Context, in *Input, effects effect.Runner) (messages []string, ok bool) {
	ok = true
	report := func(good bool, format string, args ...any) {
		messages, ok = append(messages, fmt.Sprintf(format, args...)), ok && good
	}
	for _, file := range f.Files {
		err := effects.Do(ctx, LabelFile, func(context.Context) error {
			path := in.path(file.Path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				return err
			}
			return safefile.Write(path, []byte(file.Content), 0o644)
		})
		if err != nil {
			report(false, "cannot write %s, so the setting will not survive a reboot: %v", file.Path, err)
		} else {
			report(true, "wrote %s", file.Path)
		}
	}
	for i, argv := range f.Commands {
		s := f.settings[i]
		var out []byte
		err := effects.Do(ctx, LabelApply, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			var err error
			if in.Exec != nil {
				out, err = in.Exec(ctx, argv)
			} else {
				out, err = exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
			}
			return err
		})
		// Read the value back: in a container, sysctl can succeed without changing anything.
		if have := in.value(s); have != s.want {
			report(false, "%s is still %s: %s", s.name, have, reason(argv, out, err))
			continue
		}
		report(true, "%s is %s", s.name, s.want)
		if other := in.overridden(s.name, s.want); other != "" {
			report(false, "%s sets %s to a different value and takes precedence at the next boot", other, s.name)
		}
	}
	return messages, ok
}

// value returns the current value of s.
func (in *Input) value(s setting) string {
	text, err := in.read(s.path)
	if err != nil {
		return "unknown"
	}
	if s.path == kernel.HugepagesPath {
		text, _ = bracketed(text)
	}
	return text
}

func reason(argv []string, out []byte, err error) string {
	message := strings.Join(strings.Fields(string(out)), " ")
	if err != nil {
		cause := cmp.Or(errors.Unwrap(err), err) // without the label
		message = strings.TrimSpace(message + " (" + cause.Error() + ")")
	}
	message = cmp.Or(message, "no output; a container may lack permission to change this setting")
	return strings.Join(argv, " ") + ": " + message
}
