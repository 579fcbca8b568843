// Package security defines the commands for passwords, users, certificates, keys and roles.
package security

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newCredentials(app), newUser(app), newTLS(app), newKey(app), newRole(app)}
}

func newCredentials(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "credentials",
		Short: "Show and rotate group and user passwords",
		Example: `  redfleet credentials show main
  redfleet credentials rotate main --grace 2h --wait`,
	}, newCredentialsShow(app), newCredentialsRotate(app), newCredentialsFinish(app), newCredentialsRevert(app))
}

func newCredentialsShow(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, c *security.Credentials) error { return t.Lines(c.Password) }
	return cmdutil.Define(app, security.CredentialsShow, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "show GROUP",
		Short: "Print a group's password on stdout",
		Long: `Decrypts a group's password with the fleet key and prints only the password on stdout. Consul stores it encrypted, so
it cannot be read without the key. During a rotation, the old password is printed until every instance accepts the
new one.`,
		Example: `  redfleet credentials show main
  redfleet credentials show main --user shop
  redis-cli -h 10.0.0.11 --askpass         # and paste it: an argument would show it to every user`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

const rotationExits = `

Exit codes: 0 submitted (with --wait, the awaited stage was reached) · 1 refused · 2 not confirmed · 6 Consul is
unreachable, or --timeout expired.`

// defineRotation defines a command that changes a password, key or certificate. needsKey adds --key.
func defineRotation[Request any](
	app *cmdutil.App, do cmdutil.Func[Request, security.RotationResult], needsKey bool, cmd *cobra.Command,
) *cobra.Command {
	cmd.Long += rotationExits
	return cmdutil.Define(app, do, printRotation, cmdutil.Options{Key: needsKey, Documents: []any{operation.Entry{}}}, cmd)
}

func printRotation(t *cmdutil.Terminal, r *security.RotationResult) error {
	if r.Next != "" {
		return t.Printf("%s; switch the clients to the password printed by: %s\n", r.Waits, r.Next)
	}
	return t.Lines(r.Outcome)
}

func newCredentialsRotate(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.CredentialsRotate, true, &cobra.Command{
		Use:   "rotate GROUP",
		Short: "Rotate a password, with a grace period in which both are valid",
		Long: `Rotates the password of a group's servers and sentinels without restarts. First, all instances accept the new password
alongside the old one, and then they use it to connect to each other. Next, the grace period starts: redfleet credentials
show prints the new password for you to deploy to clients. When it ends, the old password is removed, and failed logins
are reported by address. The coordinator does the work, and waits for offline nodes.

During the grace period, redfleet credentials finish shortens or extends it, and redfleet credentials revert rolls back
to the old password.`,
		Example: `  redfleet credentials rotate sessions --grace 2h --wait
  redfleet credentials rotate sessions --password-file /root/sessions.pass --yes
  redfleet credentials rotate sessions --user shop --wait`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newCredentialsFinish(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.CredentialsFinish, false, &cobra.Command{
		Use:   "finish GROUP",
		Short: "End, shorten or extend the grace period of a password rotation",
		Long: `Removes the group's second password without waiting for the grace period to end. With --grace, the grace period
restarts instead. Use --without to continue a rotation that is waiting for an offline node.`,
		Example: `  redfleet credentials finish sessions --wait
  redfleet credentials finish sessions --without n3 --grace 24h`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newCredentialsRevert(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.CredentialsRevert, false, &cobra.Command{
		Use:   "revert GROUP",
		Short: "Roll back a password rotation during its grace period",
		Long: `Restores the password from before the rotation. The new password stays valid for another grace period, for clients
that already use it, and is then removed.`,
		Example:           `  redfleet credentials revert sessions --grace 1h --wait`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newUser(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, list *security.UserList) error {
		return view.Users(t.Out, list.Users, t.Style())
	}
	return cmdutil.Parent(&cobra.Command{
		Use:     "user",
		Short:   "List the ACL users of groups",
		Example: `  redfleet user list sessions`,
	}, cmdutil.Define(app, security.ListUsers, render, cmdutil.Options{}, &cobra.Command{
		Use:   "list [GROUP]",
		Short: "List the ACL users in the spec, and their rules",
		Long: `Lists each [[group.user]] of the spec, how it logs in, and whether its password is being rotated. To change users, edit
the spec and run redfleet apply. This command is read-only, and shows no passwords.`,
		Example: `  redfleet user list
  redfleet user list sessions -o json | jq -r '.users[].name'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	}))
}

func newTLS(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "tls",
		Short: "Issue and revoke TLS certificates, and manage the fleet CA",
		Example: `  redfleet tls issue sessions checkout --wait
  redfleet tls revoke sessions checkout --wait`,
	}, newTLSCA(app), newTLSList(app), newTLSIssue(app), newTLSRevoke(app), newTLSNewIssuer(app), newTLSUseCA(app))
}

func newTLSCA(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, ca *security.CA) error { return t.Printf("%s", ca.PEM) }
	return cmdutil.Define(app, security.TLSCA, render, cmdutil.Options{}, &cobra.Command{
		Use:   "ca [GROUP]",
		Short: "Print the CA certificate that clients use to verify the fleet's servers",
		Long: `Prints the fleet CA certificate in PEM format, for use as the CA file in applications, Prometheus and browsers.
With GROUP, prints that group's issuer instead. A client that trusts only the issuer rejects the nodes of other groups,
and needs an updated file during redfleet tls new-issuer. A second site needs this output as trust in [group.site].`,
		Example: `  redfleet tls ca >ca.pem
  redfleet tls ca sessions >sessions-ca.pem`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSList(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, list *security.ClientCertificates) error {
		return view.Clients(t.Out, list.Group, list.Clients, time.Now(), t.Style())
	}
	return cmdutil.Define(app, security.TLSList, render, cmdutil.Options{}, &cobra.Command{
		Use:   "list GROUP",
		Short: "List a group's client certificates",
		Long:  `Lists the issued certificates and their expiry times. Expired ones are removed when a certificate is next issued or revoked.`,
		Example: `  redfleet tls list sessions
  redfleet tls list sessions -o json | jq -r '.clients[].ends'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSIssue(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.TLSIssue, false, &cobra.Command{
		Use:   "issue GROUP NAME",
		Short: "Issue a client certificate for a group (mutual TLS)",
		Long: `Writes cert.pem, key.pem and ca.pem to a new directory, and makes the group's servers and sentinels trust the
certificate. Nothing is restarted, and the private key never leaves this host. A name can have several certificates, so
you can renew one before it expires. For a user that authenticates by certificate, NAME must be the user name.`,
		Example: `  redfleet tls issue sessions checkout --wait
  redfleet tls issue sessions checkout --for 30d --out /etc/checkout/redis`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSRevoke(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.TLSRevoke, false, &cobra.Command{
		Use:   "revoke GROUP NAME|ID",
		Short: "Revoke a client certificate",
		Long: `Revokes the certificate with the given ID, or all certificates with the given name. Servers reject it immediately, and
sentinels restart one at a time to apply the change. Existing server connections stay open, because Redis does not
report which certificate they used. Close them with CLIENT KILL.`,
		Example: `  redfleet tls revoke sessions checkout --wait
  redfleet tls revoke sessions 5f0c2a91d7b3e844 --yes`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSNewIssuer(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.TLSNewIssuer, false, &cobra.Command{
		Use:   "new-issuer GROUP",
		Short: "Rotate the issuer that signs a group's certificates",
		Long: `Locks out a former node that may have kept the group's issuer. The rotation has three steps, separated by the grace
period: all instances trust both issuers, they switch to certificates from the new issuer, and the old one is removed.
Servers are not restarted. Sentinels restart twice, one at a time. Client certificates remain valid.

With a second site, the rotation waits after the first step until that site trusts both issuers: set its trust to the
output of redfleet tls ca GROUP. Repeat that afterwards, to drop the old issuer. If that site is lost, remove trust
from this site's spec.

If a rotation is already in progress, it continues with the new --grace and --without.`,
		Example: `  redfleet tls new-issuer sessions --wait
  redfleet tls new-issuer sessions --grace 24h`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSUseCA(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.TLSUseCA, true, &cobra.Command{
		Use:   "use-ca CERTIFICATE KEY",
		Short: "Use your own CA as the fleet CA",
		Long: `Takes a CA certificate followed by its chain, and its private key, both in PEM format. The key is encrypted with the
fleet key before it leaves this host. Use a dedicated CA with a pathlen of 1 or no limit, because it signs an issuer
for each group.

If groups already use TLS, make applications trust both CAs first. The servers present the new chain immediately, and
the sentinels restart one at a time. Client certificates remain valid.`,
		Example: `  redfleet tls use-ca shop-ca.pem shop-ca.key --wait`,
	})
}
