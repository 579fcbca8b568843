package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

func newTLS() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "tls",
		Short: "Issue and revoke TLS certificates, and manage the fleet CA",
		Example: `  redfleet tls issue sessions checkout --wait
  redfleet tls revoke sessions checkout --wait`,
	})
	cmd.AddCommand(newTLSCA(), newTLSList())
	for _, changes := range []*cobra.Command{newTLSIssue(), newTLSRevoke(), newTLSNewIssuer(), newTLSUseCA()} {
		changes.Long += rotationExits
		changes.RunE = audited(changes.RunE)
		cmd.AddCommand(changes)
	}
	return cmd
}

// certifyFlags adds the flags of commands that change certificates.
func (r *rotator) certifyFlags(cmd *cobra.Command, asks bool) {
	r.conn.flags(cmd)
	r.out.flag(cmd)
	r.patience.flags(cmd, "wait until every instance has applied the change", 15*time.Minute)
	if r.yes = !asks; asks {
		cmd.Flags().BoolVar(&r.yes, "yes", false, "skip the confirmation prompt")
	}
}

// withCertificates wraps a command that requires a group with certificates.
func (r *rotator) withCertificates(run func(*cobra.Command, []string, *editor, fleet.Secret) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		e, err := r.open(cmd)
		if err != nil {
			return err
		}
		defer e.client.Close()
		sec, _, err := r.conn.trustOf(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		return run(cmd, args, e, sec)
	}
}

func newTLSCA() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "ca [GROUP]",
		Short: "Print the CA certificate that clients use to verify the fleet's servers",
		Long: `Prints the fleet CA certificate in PEM format, for use as the CA file in applications, Prometheus and browsers.
With GROUP, prints that group's issuer instead. A client that trusts only the issuer rejects the nodes of other groups,
and needs an updated file during redfleet tls new-issuer.`,
		Example: `  redfleet tls ca >ca.pem
  redfleet tls ca sessions >sessions-ca.pem`,
		Args:              usage(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := conn.caFile(cmd.Context(), args)
			switch {
			case err != nil:
			case out.json():
				err = writeJSON(cmd.OutOrStdout(), map[string]string{"pem": text})
			default:
				_, err = fmt.Fprint(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

func (c *connection) caFile(ctx context.Context, group []string) (string, error) {
	if len(group) > 0 {
		_, trust, err := c.trustOf(ctx, group[0])
		if err != nil {
			return "", err
		}
		return pki.PEM(trust.Issuers()...), nil
	}
	name, client, err := c.open()
	if err != nil {
		return "", err
	}
	defer client.Close()
	record, err := authorityOf(ctx, client, name)
	return record.Chain, err
}

func authorityOf(ctx context.Context, client *consul.Client, name string) (fleet.Authority, error) {
	at := fleet.KeysOf(name).Authority()
	entry, found, err := client.Get(ctx, at)
	if err != nil {
		return fleet.Authority{}, fmt.Errorf("reading the CA of fleet %q: %w", name, err)
	}
	if !found {
		return fleet.Authority{}, fmt.Errorf("fleet %q has no CA yet; it is created with the first TLS group, or with the first spec if "+
			"the leading coordinator has https = true", name)
	}
	return records.Decode[fleet.Authority](at, entry.Value)
}

// trustOf reads the public part of a group's certificates, for which no key is needed.
func (c *connection) trustOf(ctx context.Context, group string) (sec fleet.Secret, _ *pki.Trust, _ error) {
	name, client, err := c.open()
	if err != nil {
		return sec, nil, err
	}
	defer client.Close()
	at := fleet.KeysOf(name).Secret(group)
	entry, found, err := client.Get(ctx, at)
	if err != nil {
		return sec, nil, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	if !found || !fleet.ValidName(group) {
		return sec, nil, usagef("fleet %q has no group %q, or it has not been created yet; see: redfleet status", name, group)
	}
	if sec, err = records.Decode[fleet.Secret](at, entry.Value); err != nil {
		return sec, nil, err
	}
	trust, err := pki.Read(sec)
	return sec, trust, err
}

func newTLSNewIssuer() *cobra.Command {
	var r rotator
	cmd := &cobra.Command{
		Use:   "new-issuer GROUP",
		Short: "Rotate the issuer that signs a group's certificates",
		Long: `Locks out a former node that may have kept the group's issuer. The rotation has three steps, separated by the grace
period: all instances trust both issuers, they switch to certificates from the new issuer, and the old one is removed.
Servers are not restarted. Sentinels restart twice, one at a time. Client certificates remain valid.

If a rotation is already in progress, it continues with the new --grace and --without.`,
		Example: `  redfleet tls new-issuer sessions --wait
  redfleet tls new-issuer sessions --grace 24h`,
		Args: args("GROUP"), ValidArgsFunction: completeGroups(&r.conn),
	}
	r.certifyFlags(cmd, true)
	withoutFlag(cmd, &r.how.Without)
	cmd.Flags().DurationVar((*time.Duration)(&r.how.Grace), "grace", time.Minute, "time between steps, for proxies and clients that trust only "+
		"the issuer to catch up")
	cmd.RunE = r.withCertificates(func(cmd *cobra.Command, args []string, e *editor, sec fleet.Secret) error {
		if r.how.Grace < 0 {
			return usagef("--grace is %s; it must be 0 or more, such as 1h", r.how.Grace)
		}
		question := fmt.Sprintf("Group %s will get a new issuer, which locks out anyone who has only the old one. Continue?", sec.Group)
		return r.ask(cmd, e, question, r.request(who(cmd.Context()), fleet.RequestNewIssuer, args), nil)
	})
	return cmd
}

func newTLSUseCA() *cobra.Command {
	var r rotator
	cmd := &cobra.Command{
		Use:   "use-ca CERTIFICATE KEY",
		Short: "Use your own CA as the fleet CA",
		Long: `Takes a CA certificate followed by its chain, and its private key, both in PEM format. The key is encrypted with the
fleet key before it leaves this host. Use a dedicated CA with a pathlen of 1 or no limit, because it signs an issuer
for each group.

If groups already use TLS, make applications trust both CAs first. The servers present the new chain immediately, and
the sentinels restart one at a time. Client certificates remain valid.`,
		Example: `  redfleet tls use-ca shop-ca.pem shop-ca.key --wait`,
		Args:    args("CERTIFICATE", "KEY"),
	}
	r.certifyFlags(cmd, true)
	r.conn.keyFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		chain, err := textfile.Read(args[0])
		if err != nil {
			return err
		}
		private, err := secret.ReadPrivate(args[1])
		if err != nil {
			return err
		}
		e, err := r.open(cmd)
		if err != nil {
			return err
		}
		defer e.client.Close()
		key, err := r.conn.sealingKey(e.name, e.now)
		if err != nil {
			return err
		}
		ca, err := pki.TakeAuthority(key, pki.FleetName(e.name), string(chain), string(private), time.Now())
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		groups := slices.DeleteFunc(slices.Sorted(maps.Keys(e.now.Groups)), func(name string) bool { return e.now.Groups[name].Certified == nil })
		made := r.request(who(cmd.Context()), fleet.RequestCertify, groups)
		made.Certify.Authority = ca.Record
		return r.ask(cmd, e, fmt.Sprintf("Fleet %s will use this CA. Applications that do not trust it will be unable to open new "+
			"connections. Continue?", e.name), made, nil)
	}
	return cmd
}
