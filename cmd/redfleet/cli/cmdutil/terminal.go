package cmdutil

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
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
	switch t.Failed = err != nil; {
	case result == nil:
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
	fmt.Fprint(t.Err, q.Text+" Type the group's name to continue: ")
	return Typed(t.In, q.Name)
}

// Show prints a preview. With JSON output, it prints only the updates of a watch, one per line.
func (t *Terminal) Show(preview admin.Preview) error {
	switch p := preview.(type) {
	case admin.Update:
		if t.Format.JSON() {
			return json.NewEncoder(t.Out).Encode(p.Result)
		}
		if t.Watching = true; IsTerminal(t.Out) {
			fmt.Fprint(t.Out, "\x1b[H\x1b[2J") // clear the screen
		}
		return t.render(t, p.Result)
	case admin.NewEvents:
		if !t.Format.JSON() {
			return t.render(t, &admin.EventList{Events: p})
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

// Confirmed prints question and reports whether the answer is yes.
func Confirmed(in io.Reader, w io.Writer, question string) bool {
	fmt.Fprintf(w, "%s [y/N] ", question)
	return ReadYes(in)
}

// ReadYes reads a line and reports whether it is "y" or "yes". An interrupt means no.
func ReadYes(in io.Reader) bool {
	answer, _ := readLine(in)
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// Typed reads a line and reports whether it equals name.
func Typed(in io.Reader, name string) bool {
	answer, err := readLine(in)
	return err == nil && strings.TrimSpace(answer) == name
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

// Format is the value of -o.
type Format string

// AddFlag adds -o with the formats table and json.
func (f *Format) AddFlag(cmd *cobra.Command) {
	f.define(cmd.Flags(), false)
	completeChoices(cmd)
}

func (f *Format) define(flags *pflag.FlagSet, svg bool) {
	*f = "table"
	if svg {
		flags.VarP(formatFlag{f, []string{"table", "json", "svg"}}, "output", "o", "table, json, or svg for a diagram")
	} else {
		flags.VarP(formatFlag{f, []string{"table", "json"}}, "output", "o", "table or json")
	}
}

// JSON reports whether the format is json.
func (f *Format) JSON() bool { return *f == "json" }

// Print writes doc to stdout as JSON, or else calls text, which may be nil.
func (f *Format) Print(cmd *cobra.Command, doc any, text func(io.Writer) error) error {
	switch {
	case f.JSON():
		return WriteJSON(cmd.OutOrStdout(), doc)
	case text == nil:
		return nil
	}
	return text(cmd.OutOrStdout())
}

// Printf is like Print with formatted text.
func (f *Format) Printf(cmd *cobra.Command, doc any, format string, args ...any) error {
	return f.Print(cmd, doc, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, format, args...)
		return err
	})
}

// Text returns the writer for text that is printed in every format: stdout, unless that is reserved for JSON.
func (f *Format) Text(cmd *cobra.Command) io.Writer {
	if f.JSON() {
		return cmd.ErrOrStderr()
	}
	return cmd.OutOrStdout()
}

type formatFlag struct {
	*Format
	known []string
}

func (f formatFlag) String() string    { return string(*f.Format) }
func (f formatFlag) Type() string      { return "FORMAT" }
func (f formatFlag) Choices() []string { return f.known }

func (f formatFlag) Set(text string) error {
	if last := len(f.known) - 1; !slices.Contains(f.known, text) {
		return admin.Usagef("unknown output %q%s; use %s or %s", text, admin.DidYouMean(text, f.known), strings.Join(f.known[:last], ", "), f.known[last])
	}
	*f.Format = Format(text)
	return nil
}

// WriteJSON writes v as indented JSON.
func WriteJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// Style returns the table style for w: colored on a terminal unless NO_COLOR is set
// (https://no-color.org).
func Style(w io.Writer) view.Style {
	f, ok := w.(*os.File)
	if !ok || !isatty.IsTerminal(f.Fd()) {
		return view.Style{}
	}
	s := view.Style{Color: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
	if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil {
		s.Width = int(size.Col)
	}
	return s
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
