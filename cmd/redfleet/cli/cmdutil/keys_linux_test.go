package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// openTerminal returns the two ends of a pseudoterminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	errtest.Must(t, err)
	n, errNumber := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	errUnlock := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	t.Cleanup(func() { keyboard.Close(); terminal.Close() })
	errtest.Must(t, errors.Join(errNumber, errUnlock, err))
	return keyboard, terminal
}

func TestQEndsAWatch(t *testing.T) {
	t.Parallel()
	keyboard, terminal := openTerminal(t)
	before, _ := unix.IoctlGetTermios(int(terminal.Fd()), getTermios)
	watch := func(ctx context.Context, _ *admin.Client, _ inspect.TopRequest, _ admin.UI) (*inspect.Top, error) {
		_, err := keyboard.WriteString("xq") // without Enter
		<-ctx.Done()
		return nil, err
	}
	cmd := Define(&App{}, watch, Nothing, Options{WatchOnTerminal: true}, &cobra.Command{Use: "top"})
	cmd.SetArgs([]string{})
	cmd.SetIn(terminal)
	cmd.SetOut(terminal)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit)
	defer cancel()
	if err := errors.Join(cmd.ExecuteContext(ctx), ctx.Err()); err != nil {
		t.Error(err)
	}
	if after, _ := unix.IoctlGetTermios(int(terminal.Fd()), getTermios); *after != *before {
		t.Errorf("the terminal is left with %+v, and had %+v", after, before)
	}
}
