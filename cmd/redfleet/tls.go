package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/pki"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/textfile"
)

func newTLS() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "tls",
		Short: "Issue and revoke certificates, and choose the fleet's CA",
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
	r.patience.flags(cmd, "wait until each instance goes by it", 15*time.Minute)
	if r.yes = !asks; asks {
		cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask")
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
		Short: "Print the certificate by which clients know the fleet's servers",
		Long: `Prints the certificate of the fleet's CA in PEM: the CA file of applications, of Prometheus and of browsers.
With a group it prints that group's issuer instead. Who trusts only that takes no machine of another group, and
needs the file anew during redfleet tls new-issuer.`,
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
		return fleet.Authority{}, fmt.Errorf("fleet %q has no CA yet; it gets one with its first group that has tls, or with its first spec where a coordinator with https = true leads", name)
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
		return sec, nil, usagef("fleet %q has no group %q that was made; see: redfleet status", name, group)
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
		Short: "Replace the key from which a group's machines make their certificates",
		Long: `Shuts out a machine that has left the group and may have kept its issuer. First all instances trust a new issuer beside the
old one, then they show certificates of the new one, then the old one goes. The grace passes before the second step and
before the third. Servers are not restarted; sentinels are, twice, one at a time. Certificates of clients stay valid.

Given again while it is under way, it goes on with the new --grace and --without.`,
		Example: `  redfleet tls new-issuer sessions --wait
  redfleet tls new-issuer sessions --grace 24h`,
		Args: args("GROUP"), ValidArgsFunction: completeGroups(&r.conn),
	}
	r.certifyFlags(cmd, true)
	withoutFlag(cmd, &r.how.Without)
	cmd.Flags().DurationVar((*time.Duration)(&r.how.Grace), "grace", time.Minute, "how long proxies, and clients that trust the issuer alone, have to follow each step")
	cmd.RunE = r.withCertificates(func(cmd *cobra.Command, args []string, e *editor, sec fleet.Secret) error {
		if r.how.Grace < 0 {
			return usagef("--grace is %s; give it 0 or more, as in 1h", r.how.Grace)
		}
		question := fmt.Sprintf("Group %s gets a new issuer, and who has only the old one is shut out. Do this?", sec.Group)
		return r.ask(cmd, e, question, r.request(who(cmd.Context()), fleet.RequestNewIssuer, args), nil)
	})
	return cmd
}

func newTLSUseCA() *cobra.Command {
	var r rotator
	cmd := &cobra.Command{
		Use:   "use-ca CERTIFICATE KEY",
		Short: "Have a CA of your own sign for the fleet",
		Long: `Takes a CA's certificate, followed by those above it, and its key, both in PEM. The key is sealed with the fleet's before it
leaves this machine. Make the CA for this fleet alone, with a pathlen of 1 or none: each group has an issuer below it.

Give it before the first group has TLS, or later: then the servers show the new chain at once, and the sentinels restart one at
a time. Have the applications trust both CAs first. Certificates of clients stay valid.`,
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
		return r.ask(cmd, e, fmt.Sprintf("Fleet %s gets this CA, and an application that does not trust it cannot connect anew. Do this?", e.name), made, nil)
	}
	return cmd
}
