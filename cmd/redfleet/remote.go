package main

import (
	"bufio"
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// apiOf returns the address of the coordinator to run cmd on, or "" to run locally. Flags override
// the environment.
func apiOf(cmd *cobra.Command) string {
	switch {
	case calledBy(cmd.Context()) != nil:
		return ""
	case cmd.Flags().Changed("api"), cmd.Flags().Changed("consul"):
		return flagText(cmd, "api")
	}
	return os.Getenv("REDFLEET_API")
}

func flagText(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}

// throughAPI runs the command on a coordinator, relaying output and prompts.
func throughAPI(cmd *cobra.Command, address string, v api.Verb, args []string) error {
	token, err := consul.OwnSecret(flagText(cmd, "token-file"))
	if err != nil {
		return err
	}
	roots, err := apiRoots()
	if err != nil {
		return err
	}
	client, err := api.NewClient(address, token, roots)
	if err != nil {
		return usagef("--api: %w", err)
	}
	files := &upload{files: map[string]string{}}
	given, err := givenTo(cmd, v, args, files)
	if err != nil {
		return err
	}
	if name := cmp.Or(flagText(cmd, "fleet"), os.Getenv("REDFLEET_FLEET")); name != "" {
		self, end := client.Self(cmd.Context())
		if end.Exit != exitGood {
			return errorOf(end)
		}
		if self.Fleet != name {
			return usagef("the coordinator at %s belongs to fleet %q, not %q; use a coordinator of that fleet", address, self.Fleet, name)
		}
	}
	if v.Name == "spec revert" {
		files.addPasswordsOf(revertedSpec(cmd, client, strings.Join(args, "")))
	}
	in := bufio.NewReader(cmd.InOrStdin())
	end := client.Follow(cmd.Context(), v, given, cmd.OutOrStdout(), cmd.ErrOrStderr(), func() (string, error) { return answerFrom(in) })
	if end.Exit == exitOther {
		files.printSkipped(cmd.ErrOrStderr())
	}
	return errorOf(end)
}

// answerFrom reads one line, or fails if interrupted.
func answerFrom(in *bufio.Reader) (string, error) {
	lines := make(chan string, 1)
	if err := textfile.Waiting(func() error {
		line, _ := in.ReadString('\n')
		lines <- line
		return nil
	}); err != nil {
		return "", err
	}
	return <-lines, nil
}

// givenTo gathers arguments and flags, and the files that they name.
func givenTo(cmd *cobra.Command, v api.Verb, args []string, files *upload) (g api.Given, err error) {
	g = api.Given{Values: map[string][]string{}, Files: files.files}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch list, is := f.Value.(pflag.SliceValue); {
		case slices.Contains([]string{"api", "fleet", "token-file"}, f.Name):
		case local(f):
			err = usagef("--%s refers to this host, but the command runs on a coordinator; omit the flag%s", f.Name, map[string]string{"out": ", and save the plan with -o json > FILE"}[f.Name])
		case is:
			g.Values[f.Name] = list.GetSlice()
		default:
			g.Values[f.Name] = []string{f.Value.String()}
		}
	})
	for _, p := range v.Params {
		if n := len(args); p.Arg && n > 0 {
			if !p.List {
				n = 1
			}
			g.Values[p.Name], args = args[:n], args[n:]
		}
		for i := 0; p.File && err == nil && i < len(g.Values[p.Name]); i++ {
			if p.Arg {
				err = files.addSpec(g.Values[p.Name][i])
			} else if g.Values[p.Name][i] != "" {
				g.Values[p.Name][i], err = files.addPassword(g.Values[p.Name][i])
			}
		}
	}
	if len(args) > 0 && err == nil {
		err = usagef("unexpected argument %q; usage: %s", args[0], cmd.UseLine())
	}
	return g, err
}

// toldEnd is a remote command's failure, including the coordinator's advice.
type toldEnd struct{ api.End }

func (e toldEnd) Error() string { return e.End.Error }

func errorOf(end api.End) error {
	if end.Exit == exitGood {
		return nil
	}
	return &exitError{end.Exit, toldEnd{end}}
}

// endOf converts a command's error to its result for the terminal or the API.
func endOf(cmd *cobra.Command, err error) api.End {
	var told toldEnd
	switch {
	case err == nil:
		return api.End{}
	case errors.As(err, &told):
		return told.End
	}
	return api.End{Exit: exitCode(err), Error: err.Error(), Do: strings.TrimPrefix(wayOn(cmd, err), "next: "), Denied: errors.Is(err, consul.ErrDenied)}
}
