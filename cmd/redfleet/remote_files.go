package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// upload collects the local files that a command sends to a coordinator.
type upload struct {
	files map[string]string
	// skipped lists why password files were omitted. The coordinator decides whether it needs them;
	// for a group admin it does not.
	skipped []fleet.Problem
}

// addSpec adds a spec or a saved plan, and its password files. The coordinator reports what is wrong with the text.
func (u *upload) addSpec(name string) error {
	text, err := textfile.Read(name)
	if err != nil {
		return fmt.Errorf("cannot read the file: %w", err)
	}
	u.files[name] = string(text)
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
func revertedSpec(cmd *cobra.Command, client *api.Client, number string) (spec fleet.Spec) {
	fetch := func(name string, into any, values map[string][]string) {
		var out bytes.Buffer
		v, _ := rbac.Named(name)
		values["output"] = []string{"json"}
		client.Follow(cmd.Context(), api.Verb{Verb: v}, api.Given{Values: values}, &out, io.Discard, func() (string, error) { return "", io.EOF })
		_ = json.Unmarshal(out.Bytes(), into)
	}
	if number == "" {
		var last difference
		fetch("spec diff", &last, map[string][]string{})
		number = strconv.Itoa(last.From)
	}
	fetch("spec show", &spec, map[string][]string{"revision": {number}})
	return spec
}
