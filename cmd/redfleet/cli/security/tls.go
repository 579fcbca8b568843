package security

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newTLS(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "tls",
		Short: "Issue and revoke TLS certificates, and manage the fleet CA",
		Example: `  redfleet tls issue sessions checkout --wait
  redfleet tls revoke sessions checkout --wait`,
	}, newTLSCA(app), newTLSList(app), newTLSIssue(app), newTLSRevoke(app), newTLSNewIssuer(app), newTLSUseCA(app))
}

func newTLSCA(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, ca *admin.CA) error { return t.Printf("%s", ca.PEM) }
	return cmdutil.Define(app, (*admin.Client).TLSCA, render, cmdutil.Options{}, &cobra.Command{
		Use:   "ca [GROUP]",
		Short: "Print the CA certificate that clients use to verify the fleet's servers",
		Long: `Prints the fleet CA certificate in PEM format, for use as the CA file in applications, Prometheus and browsers.
With GROUP, prints that group's issuer instead. A client that trusts only the issuer rejects the nodes of other groups,
and needs an updated file during redfleet tls new-issuer.`,
		Example: `  redfleet tls ca >ca.pem
  redfleet tls ca sessions >sessions-ca.pem`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSList(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, list *admin.ClientCertificates) error {
		return view.Clients(t.Out, list.Group, list.Clients, time.Now(), t.Style())
	}
	return cmdutil.Define(app, (*admin.Client).TLSList, render, cmdutil.Options{}, &cobra.Command{
		Use:   "list GROUP",
		Short: "List a group's client certificates",
		Long:  `Lists the issued certificates and their expiry times. Expired ones are removed when a certificate is next issued or revoked.`,
		Example: `  redfleet tls list sessions
  redfleet tls list sessions -o json | jq -r '.clients[].ends'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSIssue(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, (*admin.Client).TLSIssue, false, &cobra.Command{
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
	return defineRotation(app, (*admin.Client).TLSRevoke, false, &cobra.Command{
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
	return defineRotation(app, (*admin.Client).TLSNewIssuer, false, &cobra.Command{
		Use:   "new-issuer GROUP",
		Short: "Rotate the issuer that signs a group's certificates",
		Long: `Locks out a former node that may have kept the group's issuer. The rotation has three steps, separated by the grace
period: all instances trust both issuers, they switch to certificates from the new issuer, and the old one is removed.
Servers are not restarted. Sentinels restart twice, one at a time. Client certificates remain valid.

If a rotation is already in progress, it continues with the new --grace and --without.`,
		Example: `  redfleet tls new-issuer sessions --wait
  redfleet tls new-issuer sessions --grace 24h`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newTLSUseCA(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, (*admin.Client).TLSUseCA, true, &cobra.Command{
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
