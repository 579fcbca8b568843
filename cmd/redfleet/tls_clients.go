package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// checkCertificateFile passes when the group accepts the client certificate given with
// `--certificate`.
// See: docs/operations/troubleshooting.md#a-certificate-is-refused-or-expiring
const checkCertificateFile = "certificate-file"

func newTLSIssue() *cobra.Command {
	var r rotator
	var dir, life string
	cmd := &cobra.Command{
		Use:   "issue GROUP NAME",
		Short: "Issue a client certificate for a group (mutual TLS)",
		Long: `Writes cert.pem, key.pem and ca.pem to a new directory, and makes the group's servers and sentinels trust the
certificate. Nothing is restarted, and the private key never leaves this host. A name can have several certificates, so
you can renew one before it expires. For a user that authenticates by certificate, NAME must be the user name.`,
		Example: `  redfleet tls issue sessions checkout --wait
  redfleet tls issue sessions checkout --for 30d --out /etc/checkout/redis`,
		Args: args("GROUP", "NAME"), ValidArgsFunction: completeGroups(&r.conn),
	}
	r.certifyFlags(cmd, false)
	cmd.Flags().StringVar(&dir, "out", "", "new or empty `DIR` for the files (default GROUP-NAME)")
	cmd.Flags().StringVar(&life, "for", "90d", "certificate lifetime, such as 12h or 30d")
	cmd.RunE = r.withCertificates(func(cmd *cobra.Command, args []string, e *editor, sec fleet.Secret) error {
		valid, err := clientLife(args[1], life)
		if err != nil {
			return err
		}
		trust, err := pki.Read(sec)
		if err != nil {
			return err
		}
		made, key := r.request(who(cmd.Context()), fleet.RequestCertify, args[:1]), ""
		if made.Certify.Add, key, err = trust.NewClient(args[1], valid, time.Now()); err != nil {
			return err
		}
		if why := rotation.RefusedClients(sec, made.Certify, e.now); why != "" {
			return errors.New("nothing was changed: " + why)
		}
		dir, c := textfile.Path(cmp.Or(dir, args[0]+"-"+args[1])), made.Certify.Add
		if err := writeClient(dir, map[string]string{"key.pem": key, "cert.pem": c.PEM, "ca.pem": sec.TLS.Authority.Chain}); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "wrote cert.pem, key.pem and ca.pem to %s; certificate %s expires at %s UTC\n", dir, c.ID, c.Ends.UTC().Format(time.DateTime))
		return r.ask(cmd, e, "", made, nil)
	})
	return cmd
}

// clientLife validates a client name and parses the certificate lifetime. Built-in user names are
// rejected, because an engine can authenticate a user by certificate alone.
func clientLife(name, life string) (time.Duration, error) {
	var p fleet.Period
	switch err := p.UnmarshalText([]byte(life)); {
	case !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@:-]{0,63}$`).MatchString(name):
		return 0, usagef("%q is not a valid client name; use up to 64 letters, digits and . _ @ : -", name)
	case name == "default" || strings.HasPrefix(name, "redfleet"):
		return 0, usagef("%q is reserved for built-in users; name the client after its application", name)
	case err != nil:
		return 0, usagef("--for: %w", err)
	case p.Std() < time.Second || p > 10*fleet.MostCertificateLife:
		return 0, usagef("--for is %s; it must be between 1s and %s", p, 10*fleet.MostCertificateLife)
	}
	return p.Std(), nil
}

// writeClient writes files to dir, which must be empty because an existing key may be in use.
func writeClient(dir string, files map[string]string) error {
	if there, err := os.ReadDir(dir); len(there) > 0 {
		return fmt.Errorf("%s is not empty; choose another directory with --out", dir)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := os.MkdirAll(dir, 0o700)
	for name, text := range files {
		err = cmp.Or(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return err
}

func newTLSRevoke() *cobra.Command {
	var r rotator
	cmd := &cobra.Command{
		Use:   "revoke GROUP NAME|ID",
		Short: "Revoke a client certificate",
		Long: `Revokes the certificate with the given ID, or all certificates with the given name. Servers reject it immediately, and
sentinels restart one at a time to apply the change. Existing server connections stay open, because Redis does not
report which certificate they used. Close them with CLIENT KILL.`,
		Example: `  redfleet tls revoke sessions checkout --wait
  redfleet tls revoke sessions 5f0c2a91d7b3e844 --yes`,
		Args: args("GROUP", "NAME|ID"), ValidArgsFunction: completeGroups(&r.conn),
	}
	r.certifyFlags(cmd, true)
	cmd.RunE = r.withCertificates(func(cmd *cobra.Command, args []string, e *editor, sec fleet.Secret) error {
		made := r.request(who(cmd.Context()), fleet.RequestCertify, args[:1])
		var names, which []string
		for _, c := range sec.TLS.Clients {
			if names = append(names, c.Name); c.Revoked.IsZero() && (c.Name == args[1] || strings.EqualFold(c.ID, args[1])) {
				made.Certify.Revoke, which = append(made.Certify.Revoke, c.ID), append(which, c.ID+" of "+c.Name)
			}
		}
		if len(which) == 0 {
			return fmt.Errorf("nothing was changed: group %s has no unrevoked certificate %q%s; see: redfleet tls list %s",
				sec.Group, args[1], didYouMean(args[1], slices.DeleteFunc(names, func(n string) bool { return n == args[1] })), sec.Group)
		}
		return r.ask(cmd, e, fmt.Sprintf("Group %s will reject the certificate %s from now on. Continue?", sec.Group, strings.Join(which, ", ")), made, nil)
	})
	return cmd
}

func newTLSList() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "list GROUP",
		Short: "List a group's client certificates",
		Long:  `Lists the issued certificates and their expiry times. Expired ones are removed when a certificate is next issued or revoked.`,
		Example: `  redfleet tls list sessions
  redfleet tls list sessions -o json | jq -r '.clients[].ends'`,
		Args: args("GROUP"), ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			sec, _, err := conn.trustOf(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), map[string]any{"clients": append([]fleet.ClientCertificate{}, sec.TLS.Clients...)})
			}
			return view.Clients(cmd.OutOrStdout(), sec.Group, sec.TLS.Clients, time.Now(), style(cmd.OutOrStdout()))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

// checkCertificate checks whether the group accepts the client certificate in file, for `verify
// --certificate`.
func (c *connection) checkCertificate(ctx context.Context, group, file string) (check fleet.Check, _ error) {
	text, err := textfile.Read(file)
	if err != nil {
		return check, err
	}
	found, err := pki.Parse(string(text))
	if err != nil {
		return check, usagef("--certificate %s: %w", file, err)
	}
	_, trust, err := c.trustOf(ctx, group)
	if err != nil {
		return check, err
	}
	check = fleet.Check{Name: checkCertificateFile, Group: group, OK: true, Want: "a client certificate that the group accepts",
		Seen: fmt.Sprintf("%s is accepted until %s UTC", file, found[0].NotAfter.UTC().Format(time.DateTime))}
	if why := trust.Judge(found[0], x509.ExtKeyUsageClientAuth, time.Now()); why != nil {
		check.OK, check.Seen = false, file+" "+why.Says
	}
	return check, nil
}
