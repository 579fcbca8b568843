package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// TLSCARequest is the request of [Client.TLSCA].
type TLSCARequest struct {
	Group string `arg:"group,optional"`
	Given param.Given
}

// CA is the JSON of `tls ca`.
type CA struct {
	PEM string `json:"pem"`
}

// TLSCA returns the fleet CA certificate, or the issuers of a group.
func (c *Client) TLSCA(ctx context.Context, r TLSCARequest, ui UI) (_ *CA, err error) {
	s := c.Begin("tls ca", ui)
	defer s.end(&err)
	if r.Group != "" || r.Given.Has("group") {
		_, trust, err := s.readTrust(ctx, r.Group)
		if err != nil {
			return nil, err
		}
		return &CA{pki.PEM(trust.Issuers()...)}, nil
	}
	if err := s.connect(); err != nil {
		return nil, err
	}
	record, err := ReadAuthority(ctx, s.client, s.name)
	if err != nil {
		return nil, err
	}
	return &CA{record.Chain}, nil
}

// ReadAuthority returns the record of the fleet CA.

func ReadAuthority(ctx context.Context, client *consul.Client, name string) (fleet.Authority, error) {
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

// readTrust reads the public part of a group's certificates, for which no key is needed.
func (s *Session) readTrust(ctx context.Context, group string) (sec fleet.Secret, _ *pki.Trust, _ error) {
	sec, found, err := s.readSecret(ctx, group)
	if err != nil {
		return sec, nil, err
	}
	if !found || !fleet.ValidName(group) {
		return sec, nil, Usagef("fleet %q has no group %q, or it has not been created yet; see: redfleet status", s.name, group)
	}
	trust, err := pki.Read(sec)
	return sec, trust, err
}

// CertificateWaiting is Waiting for the commands that change certificates.
type CertificateWaiting struct {
	Waiting `wait.help:"wait until every instance has applied the change"`
}

// editCertificates reads the fleet and a group that has certificates.
func (s *Session) editCertificates(ctx context.Context, invalid error, group string, without []string) (*editor, fleet.Secret, error) {
	e, err := s.editSecrets(ctx, invalid, without)
	if err != nil {
		return nil, fleet.Secret{}, err
	}
	sec, _, err := s.readTrust(ctx, group)
	return e, sec, err
}

// TLSNewIssuerRequest is the request of [Client.TLSNewIssuer].
type TLSNewIssuerRequest struct {
	Group string         `arg:"group"`
	Grace fleet.Duration `flag:"grace" default:"1m" help:"time between steps, for proxies and clients that trust only the issuer to catch up"`
	Skipping
	Confirmation
	CertificateWaiting
}

// TLSNewIssuer rotates the issuer that signs a group's certificates.
func (c *Client) TLSNewIssuer(ctx context.Context, r TLSNewIssuerRequest, ui UI) (_ *RotationResult, err error) {
	s := c.Begin("tls new-issuer", ui)
	defer s.end(&err)
	e, _, err := s.editCertificates(ctx, r.validate(), r.Group, r.Without)
	if err != nil {
		return nil, err
	}
	if r.Grace < 0 {
		return nil, Usagef("--grace is %s; it must be 0 or more, such as 1h", r.Grace)
	}
	question := fmt.Sprintf("Group %s will get a new issuer, which locks out anyone who has only the old one. Continue?", r.Group)
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op := s.newOperation(fleet.RequestNewIssuer, []string{r.Group})
	op.Rotation = fleet.Rotation{Grace: r.Grace, Without: r.Without}
	return e.rotate(ctx, op, nil, r.Waiting)
}

// TLSUseCARequest is the request of [Client.TLSUseCA]. Certificate and Key are files on this host.
type TLSUseCARequest struct {
	Certificate string `arg:"certificate"`
	Key         string `arg:"key"`
	Confirmation
	CertificateWaiting
}

// TLSUseCA replaces the fleet CA.
func (c *Client) TLSUseCA(ctx context.Context, r TLSUseCARequest, ui UI) (_ *RotationResult, err error) {
	s := c.Begin("tls use-ca", ui)
	defer s.end(&err)
	chain, err := textfile.Read(r.Certificate)
	if err != nil {
		return nil, err
	}
	private, err := secret.ReadPrivate(r.Key)
	e, err := s.editSecrets(ctx, cmp.Or(r.validate(), err), nil)
	if err != nil {
		return nil, err
	}
	key, err := s.sealingKey(ctx, e.now)
	if err != nil {
		return nil, err
	}
	ca, err := pki.TakeAuthority(key, pki.FleetName(s.name), string(chain), string(private), time.Now())
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	question := fmt.Sprintf("Fleet %s will use this CA. Applications that do not trust it will be unable to open new connections. Continue?", s.name)
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(e.now.Groups)), func(name string) bool { return e.now.Groups[name].Certified == nil })
	op := s.newOperation(fleet.RequestCertify, groups)
	op.Certify.Authority = ca.Record
	return e.rotate(ctx, op, nil, r.Waiting)
}
