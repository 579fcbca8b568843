package sshclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// Target is a host as it is named on ssh's command line. User and Port are optional.
type Target struct{ User, Host, Port string }

// ParseTarget parses [USER@]HOST[:PORT]. An IPv6 address needs brackets only if a port follows.
func ParseTarget(text string) (t Target, err error) {
	host := strings.TrimPrefix(text, "ssh://")
	if at := strings.LastIndex(host, "@"); at >= 0 {
		t.User, host = host[:at], host[at+1:]
	}
	if t.Host, t.Port, err = net.SplitHostPort(host); err != nil {
		t.Host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	}
	if _, err := strconv.ParseUint(cmp.Or(t.Port, "22"), 10, 16); err != nil || t.Host == "" || t.Host[0] == '-' || strings.ContainsAny(t.Host, " /") {
		return Target{}, fmt.Errorf("%q is not a valid SSH destination; use [USER@]HOST[:PORT]", text)
	}
	return t, nil
}

// settings holds the values that OpenSSH uses for one host, by lower-case keyword.
type settings map[string][]string

func (s settings) first(keyword string) string {
	if values := s[keyword]; len(values) > 0 && values[0] != "none" {
		return values[0]
	}
	return ""
}

// readSettings lets OpenSSH evaluate its configuration, including Match and Include. Without OpenSSH, it returns the
// defaults.
func readSettings(ctx context.Context, config string, t Target) (settings, error) {
	args := []string{"-G"}
	for flag, value := range map[string]string{"-F": config, "-l": t.User, "-p": t.Port} {
		if value != "" {
			args = append(args, flag, value)
		}
	}
	out, err := exec.CommandContext(ctx, "ssh", append(args, "--", t.Host)...).Output()
	var failed *exec.ExitError
	switch {
	case errors.Is(err, exec.ErrNotFound) && config == "":
		return defaultSettings(t), nil
	case errors.As(err, &failed):
		return nil, fmt.Errorf("the SSH configuration is invalid: %s", strings.Join(strings.Fields(string(failed.Stderr)), " "))
	case err != nil:
		return nil, fmt.Errorf("reading the SSH configuration: %w", err)
	}
	s := settings{}
	for line := range strings.Lines(string(out)) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		s[keyword] = append(s[keyword], value)
	}
	return s, nil
}

func defaultSettings(t Target) settings {
	if current, err := user.Current(); err == nil && t.User == "" {
		t.User = current.Username
	}
	return settings{
		"user": {t.User}, "hostname": {t.Host}, "port": {cmp.Or(t.Port, "22")},
		"identityfile":       {"~/.ssh/id_ed25519", "~/.ssh/id_ecdsa", "~/.ssh/id_rsa"},
		"userknownhostsfile": {"~/.ssh/known_hosts"}, "globalknownhostsfile": {"/etc/ssh/ssh_known_hosts"},
	}
}

// login loads the keys that the settings name. A key with a passphrase is used only if the agent has it.
func (s settings) login() Login {
	l := Login{User: s.first("user"), Address: net.JoinHostPort(s.first("hostname"), s.first("port")),
		Agent: os.Getenv("SSH_AUTH_SOCK"), identitiesOnly: s.first("identitiesonly") == "yes"}
	if alias := s.first("hostkeyalias"); alias != "" {
		l.alias = net.JoinHostPort(alias, "22")
	}
	if len(s["identityagent"]) > 0 && s.first("identityagent") != "SSH_AUTH_SOCK" {
		l.Agent = textfile.Path(os.ExpandEnv(s.first("identityagent")))
	}
	for file := range strings.FieldsSeq(cmp.Or(s.first("userknownhostsfile"), os.DevNull) + " " + s.first("globalknownhostsfile")) {
		l.KnownHosts = append(l.KnownHosts, textfile.Path(file))
	}
	for _, file := range s["identityfile"] {
		file = textfile.Path(file)
		if key, err := ReadKey(file); err == nil {
			l.Keys, l.identities = append(l.Keys, key), append(l.identities, key.PublicKey())
			continue
		}
		text, _ := os.ReadFile(strings.TrimSuffix(file, ".pub") + ".pub") //nolint:gosec // the user's own
		if key, _, _, _, err := ssh.ParseAuthorizedKey(text); err == nil {
			l.identities = append(l.identities, key)
		}
	}
	return l
}
