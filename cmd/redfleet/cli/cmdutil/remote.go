package cmdutil

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// apiAddress returns the address of the coordinator to run cmd on, or "" to run locally. Flags override
// the environment.
func apiAddress(cmd *cobra.Command) string {
	switch {
	case cmd.Flags().Lookup("api") == nil:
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

// runRemotely runs the command on a coordinator, relaying output and prompts.
func runRemotely(cmd *cobra.Command, conn *Connection, address string, v api.Command, args []string) error {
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
		return admin.Usagef("--api: %w", err)
	}
	files := &upload{files: map[string]string{}}
	given, err := remoteParameters(cmd, v, args, files)
	if err != nil {
		return err
	}
	name := cmp.Or(flagText(cmd, "fleet"), os.Getenv("REDFLEET_FLEET"))
	if name != "" || v.Needs == rbac.Admin {
		self, end := client.Self(cmd.Context())
		if end.Exit != admin.ExitOK {
			return errorOf(end)
		}
		if name != "" && self.Fleet != name {
			return admin.Usagef("the coordinator at %s belongs to fleet %q, not %q; use a coordinator of that fleet", address, self.Fleet, name)
		}
		if self.NeedsProof && v.Needs == rbac.Admin {
			key, err := conn.FleetKey(cmd.Context())
			if err != nil {
				return &admin.Error{Code: admin.ExitFailed, Next: "set REDFLEET_KEY_FILE to the file with the fleet key",
					Err: fmt.Errorf("%s needs the fleet key, because Consul allows anonymous changes to the fleet: %w", v.Name, err)}
			}
			client.Proof = key.Proof(self.Fleet)
		}
	}
	if v.Name == "spec revert" {
		files.addPasswordsOf(revertedSpec(cmd, client, strings.Join(args, "")))
	}
	end := client.Follow(cmd.Context(), v, given, cmd.OutOrStdout(), cmd.ErrOrStderr(), func() (string, error) { return readLine(cmd.InOrStdin()) })
	if end.Exit == admin.ExitFailed {
		files.printSkipped(cmd.ErrOrStderr())
	}
	return errorOf(end)
}

// remoteParameters gathers arguments and flags, and the files that they name.
func remoteParameters(cmd *cobra.Command, v api.Command, args []string, files *upload) (g api.Given, err error) {
	g = api.Given{Values: map[string][]string{}, Files: files.files}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch list, is := f.Value.(pflag.SliceValue); {
		case !f.Changed, slices.Contains([]string{"api", "fleet", "token-file", "key"}, f.Name):
		case param.IsLocal(f):
			err = admin.Usagef("--%s refers to this host, but the command runs on a coordinator; omit the flag%s", f.Name, map[string]string{"out": ", and save the plan with -o json > FILE"}[f.Name])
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
			} else if g.Values[p.Name][i] != "" && strings.HasPrefix(p.Name, "client-") {
				err = files.addText(g.Values[p.Name][i])
			} else if g.Values[p.Name][i] != "" {
				g.Values[p.Name][i], err = files.addPassword(g.Values[p.Name][i])
			}
		}
	}
	return g, err
}

func errorOf(end api.End) error {
	if end.Exit == admin.ExitOK {
		return nil
	}
	return &admin.Error{Code: end.Exit, Err: errors.New(end.Error), Next: end.Do}
}

// apiRoots returns the CAs in $REDFLEET_API_CA, or nil for the system roots.
func apiRoots() (*x509.CertPool, error) {
	file := os.Getenv("REDFLEET_API_CA")
	if file == "" {
		return nil, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("REDFLEET_API_CA: %w", err)
	}
	found, err := pki.Parse(string(text))
	if err != nil {
		return nil, admin.Usagef("REDFLEET_API_CA: %s: %w", file, err)
	}
	roots := x509.NewCertPool()
	for _, c := range found {
		roots.AddCert(c)
	}
	return roots, nil
}

// upload collects the local files that a command sends to a coordinator.
type upload struct {
	files map[string]string
	// skipped lists why password files were omitted. The coordinator decides whether it needs them;
	// for a group admin it does not.
	skipped []fleet.Problem
}

// addText adds a file as it is, such as a client certificate or its key.
func (u *upload) addText(name string) error {
	text, err := textfile.Read(name)
	if err != nil {
		return fmt.Errorf("cannot read the file: %w", err)
	}
	u.files[name] = string(text)
	return nil
}

// addSpec adds a spec or a saved plan, and its password files. The coordinator reports what is wrong with the text.
func (u *upload) addSpec(name string) error {
	if err := u.addText(name); err != nil {
		return err
	}
	text := []byte(u.files[name])
	if saved, err := specdiff.ReadSaved(name, text); err == nil {
		text = []byte(saved.Asked.Spec)
	}
	spec, _, _ := specfile.ParseSpec(name, text)
	u.addPasswordsOf(spec)
	return nil
}

// addPasswordsOf adds the password files of all groups and users. A file that holds no valid password is never sent.
func (u *upload) addPasswordsOf(spec fleet.Spec) {
	add := func(file, owner string) {
		if file == "" {
			return
		}
		if password, err := secret.ReadPasswordFile(file); err != nil {
			u.skipped = append(u.skipped, fleet.Problem{Path: owner, Message: err.Error()})
		} else {
			u.files[file] = password.Reveal()
		}
	}
	for _, g := range spec.Groups {
		add(g.Password.File, "group "+g.Name)
		for _, user := range g.Users {
			add(user.Password.File, "user "+user.Name+" of group "+g.Name)
		}
	}
}

// addPassword adds the file of --password-file under its absolute name, which it returns: a spec may record it.
func (u *upload) addPassword(name string) (string, error) {
	password, err := secret.ReadPasswordFile(name)
	if err != nil {
		return "", err
	}
	absolute, err := filepath.Abs(textfile.Path(name))
	u.files[absolute] = password.Reveal()
	return absolute, err
}

func (u *upload) printSkipped(w io.Writer) {
	for _, line := range specfile.FormatAll("not sent to the coordinator", u.skipped) {
		fmt.Fprintln(w, line)
	}
}

// revertedSpec fetches the spec that `spec revert` will apply. If that fails it is empty, and the revert itself reports why.
func revertedSpec(cmd *cobra.Command, client *api.Client, number string) (reverted fleet.Spec) {
	fetch := func(name string, into any, values map[string][]string) {
		var out bytes.Buffer
		v, _ := rbac.Named(name)
		values["output"] = []string{"json"}
		client.Follow(cmd.Context(), api.Command{Command: v}, api.Given{Values: values}, &out, io.Discard, func() (string, error) { return "", io.EOF })
		_ = json.Unmarshal(out.Bytes(), into)
	}
	if number == "" {
		var last spec.SpecDiff
		fetch("spec diff", &last, map[string][]string{})
		number = strconv.Itoa(last.From)
	}
	fetch("spec show", &reverted, map[string][]string{"revision": {number}})
	return reverted
}
