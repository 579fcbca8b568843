package cmdutil

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// Terminal is the admin.UI of the command line and of the API, which relays its streams. Data goes to Out, everything
// else to Err.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Format   Format
	// Failed is set if the result that is being printed came with an error, and Watching if it is an update.
	Failed, Watching bool
	render           func(*Terminal, any) error
	// printed is set once Show has written the JSON result.
	printed bool
}

// Style returns the table style for Out.
func (t *Terminal) Style() view.Style { return Style(t.Out) }

// Printf writes to Out.
func (t *Terminal) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(t.Out, format, args...)
	return err
}

// Lines writes each line that is not empty to Out.
func (t *Terminal) Lines(lines ...string) (err error) {
	for _, line := range lines {
		if line != "" {
			err = cmp.Or(err, t.Printf("%s\n", line))
		}
	}
	return err
}

// finish prints the result, if there is one, and returns the command's error.
func (t *Terminal) finish(result any, err error) error {
	t.Failed = err != nil
	switch {
	case result == nil, t.printed:
		return err
	case t.Format.JSON():
		return errors.Join(WriteJSON(t.Out, result), err)
	}
	return errors.Join(t.render(t, result), err)
}

// Progress prints a line on Err.
func (t *Terminal) Progress(text string) { fmt.Fprintln(t.Err, text) }

// Confirm prompts on Err. It declines without a prompt if the output is JSON.
func (t *Terminal) Confirm(_ context.Context, q admin.Question) bool {
	switch {
	case t.Format.JSON():
		return false
	case q.Name == "":
		return Confirmed(t.In, t.Err, q.Text)
	}
	return Prompt(t.In, t.Err, q.Text+" Type the group's name to continue: ") == q.Name
}

// Password prompts on Err, and does not echo the answer.
func (t *Terminal) Password(prompt string) string {
	if in, isFile := t.In.(*os.File); isFile {
		if before, err := unix.IoctlGetTermios(int(in.Fd()), getTermios); err == nil {
			silent := *before
			silent.Lflag &^= unix.ECHO
			_ = unix.IoctlSetTermios(int(in.Fd()), setTermios, &silent)
			defer func() { _ = unix.IoctlSetTermios(int(in.Fd()), setTermios, before) }()
		}
	}
	fmt.Fprint(t.Err, prompt)
	answer, _ := readLine(t.In)
	fmt.Fprintln(t.Err)
	return strings.TrimRight(answer, "\r\n")
}

// Show prints a preview. With JSON output, it prints only the updates of a watch, one per line, and the findings of
// adopt, which scripts read before the wait ends.
func (t *Terminal) Show(preview admin.Preview) error {
	switch p := preview.(type) {
	case admin.Update:
		if t.Format.JSON() {
			return json.NewEncoder(t.Out).Encode(p.Result)
		}
		t.Watching = true
		if IsTerminal(t.Out) {
			fmt.Fprint(terminal.Raw(t.Out), "\x1b[H\x1b[2J") // clear the screen
		}
		return t.render(t, p.Result)
	case data.AdoptResult:
		if t.Format.JSON() && !t.printed {
			t.printed = true
			return WriteJSON(t.Out, p)
		}
	case inspect.NewEvents:
		if !t.Format.JSON() {
			return t.render(t, &inspect.EventList{Events: p})
		}
		for _, e := range p {
			if err := json.NewEncoder(t.Out).Encode(e); err != nil {
				return err
			}
		}
	}
	if t.Format.JSON() {
		return nil
	}
	return view.Preview(t.Out, preview, t.Style())
}

// Confirm returns admin.ErrNotConfirmed unless yes is set or the operator agrees.
func Confirm(cmd *cobra.Command, yes bool, question string) error {
	if yes || Confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return nil
	}
	return admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
}

// YesFlag adds --yes.
func YesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVar(yes, "yes", false, "skip the confirmation prompt")
}

// Confirmed prints question and reports whether the answer is "y" or "yes".
func Confirmed(in io.Reader, w io.Writer, question string) bool {
	answer := strings.ToLower(Prompt(in, w, question+" [y/N] "))
	return answer == "y" || answer == "yes"
}

// Prompt prints text and returns the answer, which is empty if it is interrupted.
func Prompt(in io.Reader, w io.Writer, text string) string {
	fmt.Fprint(w, text)
	answer, _ := readLine(in)
	if !strings.HasSuffix(answer, "\n") { // let the next message start on its own line
		fmt.Fprintln(w)
	}
	return strings.TrimSpace(answer)
}

// readLine reads one line without buffering the answers to later prompts. It fails only if it is interrupted.
func readLine(in io.Reader) (string, error) {
	var line []byte
	if err := textfile.Interruptible(func() error {
		for b := make([]byte, 1); b[0] != '\n'; line = append(line, b[0]) {
			if n, _ := io.ReadFull(in, b); n == 0 {
				break
			}
		}
		return nil
	}); err != nil {
		return "", err
	}
	return string(line), nil
}

// Style returns the table style for w: colored on a terminal unless NO_COLOR is set
// (https://no-color.org).
func Style(w io.Writer) view.Style {
	f, ok := terminal.Raw(w).(*os.File)
	if !ok || !isatty.IsTerminal(f.Fd()) {
		return view.Style{}
	}
	s := view.Style{Color: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
	if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil {
		s.Width, s.Height = int(size.Col), int(size.Row)
	}
	return s
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(w any) bool {
	if out, ok := w.(io.Writer); ok {
		w = terminal.Raw(out)
	}
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
