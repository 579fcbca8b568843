package cmdutil

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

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
	if err := textfile.Waiting(func() error {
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
