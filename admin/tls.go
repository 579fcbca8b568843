package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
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
		return &CA{pki.PEM(trust.Issuers()...) + trust.SuppliedCA()}, nil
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
	Waiting `wait.help:"wait until every instance and proxy has applied the change"`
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
	e, sec, err := s.editCertificates(ctx, r.validate(), r.Group, r.Without)
	if err != nil {
		return nil, err
	}
	if r.Grace < 0 {
		return nil, Usagef("--grace is %s; it must be 0 or more, such as 1h", r.Grace)
	}
	question := fmt.Sprintf("Group %s will get a new issuer, which locks out anyone who has only the old one. Continue?", r.Group)
	if sec.TLS.Adopted.Supplied {
		question = fmt.Sprintf("Group %s will present certificates from the fleet CA instead of yours. Applications that do not trust it "+
			"will be unable to open new connections. Continue?", r.Group)
	}
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op := s.newOperation(fleet.OperationNewIssuer, []string{r.Group})
	op.Rotation = fleet.Rotation{Grace: r.Grace, Without: r.Without}
	return e.changeCertificates(ctx, op, r.Waiting)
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
	ca, err := pki.ImportAuthority(key, pki.FleetName(s.name), string(chain), string(private), time.Now())
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	question := fmt.Sprintf("Fleet %s will use this CA. Applications that do not trust it will be unable to open new connections. Continue?", s.name)
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(e.now.Groups)), func(name string) bool { return e.now.Groups[name].Certified == nil })
	op := s.newOperation(fleet.OperationCertify, groups)
	op.Certify.Authority = ca.Record
	return e.changeCertificates(ctx, op, r.Waiting)
}

// TLSIssueRequest is the request of [Client.TLSIssue].
type TLSIssueRequest struct {
	Group string `arg:"group"`
	Name  string `arg:"name"`
	Out   string `flag:"out,local" help:"new or empty <DIR> for the files (default GROUP-NAME)"`
	For   string `flag:"for" default:"90d" help:"certificate lifetime, such as 12h or 30d"`
	From  string `flag:"from" help:"trust the certificate that this other <GROUP> has under the name or ID, instead of creating one"`
	CertificateWaiting
}

// TLSIssue writes a client certificate, and makes the group trust it.
func (c *Client) TLSIssue(ctx context.Context, r TLSIssueRequest, ui UI) (_ *RotationResult, err error) {
	s := c.Begin("tls issue", ui)
	defer s.end(&err)
	e, sec, err := s.editCertificates(ctx, r.validate(), r.Group, nil)
	if err != nil {
		return nil, err
	}
	if r.From != "" && r.Out != "" {
		return nil, Usagef("--from writes no files; omit --out")
	} else if r.From != "" {
		return e.shareClient(ctx, r, sec)
	}
	valid, err := parseClientLifetime(r.Name, r.For)
	if err != nil {
		return nil, err
	}
	trust, err := pki.Read(sec)
	if err != nil {
		return nil, err
	}
	op, key := s.newOperation(fleet.OperationCertify, []string{r.Group}), ""
	if op.Certify.Add, key, err = trust.NewClient(r.Name, valid, time.Now()); err != nil {
		return nil, err
	}
	if why := rotation.RefusedClients(sec, op.Certify, e.now); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	dir, cert := textfile.Path(cmp.Or(r.Out, r.Group+"-"+r.Name)), op.Certify.Add
	if err := writeClient(dir, map[string]string{"key.pem": key, "cert.pem": cert.PEM, "ca.pem": sec.TLS.Authority.Chain + trust.SuppliedCA()}); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	s.progressf("wrote cert.pem, key.pem and ca.pem to %s; certificate %s expires at %s UTC", dir, cert.ID, cert.Ends.UTC().Format(time.DateTime))
	return e.changeCertificates(ctx, op, r.Waiting)
}

// parseClientLifetime validates a client name and parses the certificate lifetime. Built-in user names are
// rejected, because an engine can authenticate a user by certificate alone.
func parseClientLifetime(name, life string) (time.Duration, error) {
	var p fleet.Period
	switch err := p.UnmarshalText([]byte(life)); {
	case !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@:-]{0,63}$`).MatchString(name):
		return 0, Usagef("%q is not a valid client name; use up to 64 letters, digits and . _ @ : -", name)
	case name == "default" || strings.HasPrefix(name, "redfleet"):
		return 0, Usagef("%q is reserved for built-in users; name the client after its application", name)
	case err != nil:
		return 0, Usagef("--for: %w", err)
	case p.Std() < time.Second || p > 10*fleet.MaxCertificateLife:
		return 0, Usagef("--for is %s; it must be between 1s and %s", p, 10*fleet.MaxCertificateLife)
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

// TLSRevokeRequest is the request of [Client.TLSRevoke].
type TLSRevokeRequest struct {
	Group  string `arg:"group"`
	Client string `arg:"name|id"`
	Confirmation
	CertificateWaiting
}

// TLSRevoke revokes the certificate with an ID, or all with a name.
func (c *Client) TLSRevoke(ctx context.Context, r TLSRevokeRequest, ui UI) (_ *RotationResult, err error) {
	s := c.Begin("tls revoke", ui)
	defer s.end(&err)
	e, sec, err := s.editCertificates(ctx, r.validate(), r.Group, nil)
	if err != nil {
		return nil, err
	}
	op := s.newOperation(fleet.OperationCertify, []string{r.Group})
	var others, revoked []string
	for _, cert := range sec.TLS.Clients {
		if cert.Revoked.IsZero() && (cert.Name == r.Client || strings.EqualFold(cert.ID, r.Client)) {
			op.Certify.Revoke = append(op.Certify.Revoke, cert.ID)
			revoked = append(revoked, cert.ID+" of "+cert.Name)
		} else if cert.Name != r.Client {
			others = append(others, cert.Name)
		}
	}
	if len(revoked) == 0 {
		return nil, fmt.Errorf("nothing was changed: group %s has no unrevoked certificate %q%s; see: redfleet tls list %[1]s",
			r.Group, r.Client, DidYouMean(r.Client, others))
	}
	if why := rotation.RefusedClients(sec, op.Certify, e.now); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	question := fmt.Sprintf("Group %s will reject the certificate %s from now on. Continue?", r.Group, strings.Join(revoked, ", "))
	if strings.HasSuffix(revoked[0], fleet.AdoptedCA) {
		question = fmt.Sprintf("Group %s will accept only clients with a certificate from redfleet tls issue. Continue?", r.Group)
	}
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	return e.changeCertificates(ctx, op, r.Waiting)
}

// TLSListRequest is the request of [Client.TLSList].
type TLSListRequest struct {
	Group string `arg:"group"`
}

// ClientCertificates is the JSON of `tls list`.
type ClientCertificates struct {
	Group   string                    `json:"-"`
	Clients []fleet.ClientCertificate `json:"clients"`
}

// TLSList lists a group's client certificates.
func (c *Client) TLSList(ctx context.Context, r TLSListRequest, ui UI) (_ *ClientCertificates, err error) {
	s := c.Begin("tls list", ui)
	defer s.end(&err)
	sec, _, err := s.readTrust(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	return &ClientCertificates{r.Group, append([]fleet.ClientCertificate{}, sec.TLS.Clients...)}, nil
}

// checkCertificateFile passes when the group accepts the client certificate given with
// `--certificate`.
// See: docs/operations/troubleshooting.md#a-certificate-is-refused-or-expiring
const checkCertificateFile = "certificate-file"

// checkCertificate checks whether the group accepts the client certificate in file, for `verify
// --certificate`.
func (s *Session) checkCertificate(ctx context.Context, group, file string) (check fleet.Check, _ error) {
	text, err := textfile.Read(file)
	if err != nil {
		return check, err
	}
	found, err := pki.Parse(string(text))
	if err != nil {
		return check, Usagef("--certificate %s: %w", file, err)
	}
	_, trust, err := s.readTrust(ctx, group)
	if err != nil {
		return check, err
	}
	check = fleet.Check{Name: checkCertificateFile, Group: group, OK: true, Want: "a client certificate that the group accepts",
		Seen: fmt.Sprintf("%s is accepted until %s UTC", file, found[0].NotAfter.UTC().Format(time.DateTime))}
	if why := trust.Validate(found[0], x509.ExtKeyUsageClientAuth, time.Now(), found[1:]...); why != nil {
		check.OK, check.Seen = false, file+" "+why.Message
	}
	return check, nil
}
