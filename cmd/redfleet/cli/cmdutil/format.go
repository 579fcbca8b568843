package cmdutil

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
)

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
