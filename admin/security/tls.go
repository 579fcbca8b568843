package security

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

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// TLSCARequest is the request of [TLSCA].
type TLSCARequest struct {
	Group string `arg:"group,optional"`
	Given param.Given
}

// CA is the JSON of `tls ca`.
type CA struct {
	PEM string `json:"pem"`
}

// TLSCA returns the fleet CA certificate, or the issuers of a group.
func TLSCA(ctx context.Context, c *admin.Client, r TLSCARequest, ui admin.UI) (_ *CA, err error) {
	s := c.Begin("tls ca", ui)
	defer s.End(&err)
	if r.Group != "" || r.Given.Has("group") {
		_, trust, err := readTrust(ctx, s, r.Group)
		if err != nil {
			return nil, err
		}
		return &CA{pki.PEM(trust.Issuers()...) + trust.SuppliedCA()}, nil
	}
	if err := s.Connect(); err != nil {
		return nil, err
	}
	record, err := ReadAuthority(ctx, s.Consul, s.Fleet)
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
func readTrust(ctx context.Context, s *admin.Session, group string) (sec fleet.Secret, _ *pki.Trust, _ error) {
	sec, found, err := s.ReadSecret(ctx, group)
	if err != nil {
		return sec, nil, err
	}
	if !found || !fleet.ValidName(group) {
		return sec, nil, admin.Usagef("fleet %q has no group %q, or it has not been created yet; see: redfleet status", s.Fleet, group)
	}
	trust, err := pki.Read(sec)
	return sec, trust, err
}

// CertificateWaiting is Waiting for the commands that change certificates.
type CertificateWaiting struct {
	admin.Waiting `wait.help:"wait until every instance and proxy has applied the change"`
}

// editCertificates reads the fleet and a group that has certificates.
func editCertificates(
	ctx context.Context, s *admin.Session, invalid error, group string, without []string,
) (*admin.Editor, fleet.Secret, error) {
	e, err := editSecrets(ctx, s, invalid, without)
	if err != nil {
		return nil, fleet.Secret{}, err
	}
	sec, _, err := readTrust(ctx, s, group)
	return e, sec, err
}

// TLSNewIssuerRequest is the request of [TLSNewIssuer].
type TLSNewIssuerRequest struct {
	Group string         `arg:"group"`
	Grace fleet.Duration `flag:"grace" default:"1m" help:"time between steps, for proxies and clients that trust only the issuer to catch up"`
	Skipping
	admin.Confirmation
	CertificateWaiting
}

// TLSNewIssuer rotates the issuer that signs a group's certificates.
func TLSNewIssuer(ctx context.Context, c *admin.Client, r TLSNewIssuerRequest, ui admin.UI) (_ *RotationResult, err error) {
	s := c.Begin("tls new-issuer", ui)
	defer s.End(&err)
	e, sec, err := editCertificates(ctx, s, r.Validate(), r.Group, r.Without)
	if err != nil {
		return nil, err
	}
	if r.Grace < 0 {
		return nil, admin.Usagef("--grace is %s; it must be 0 or more, such as 1h", r.Grace)
	}
	question := fmt.Sprintf("Group %s will get a new issuer, which locks out anyone who has only the old one. Continue?", r.Group)
	if sec.TLS.Adopted.Supplied {
		question = fmt.Sprintf("Group %s will present certificates from the fleet CA instead of yours. Applications that do not trust it "+
			"will be unable to open new connections. Continue?", r.Group)
	}
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op := s.NewOperation(fleet.OperationNewIssuer, []string{r.Group})
	op.Rotation = fleet.Rotation{Grace: r.Grace, Without: r.Without}
	return changeCertificates(ctx, e, op, r.Waiting)
}

// TLSUseCARequest is the request of [TLSUseCA]. Certificate and Key are files on this host.
type TLSUseCARequest struct {
	Certificate string `arg:"certificate"`
	Key         string `arg:"key"`
	admin.Confirmation
	CertificateWaiting
}

// TLSUseCA replaces the fleet CA.
func TLSUseCA(ctx context.Context, c *admin.Client, r TLSUseCARequest, ui admin.UI) (_ *RotationResult, err error) {
	s := c.Begin("tls use-ca", ui)
	defer s.End(&err)
	chain, err := textfile.Read(r.Certificate)
	if err != nil {
		return nil, err
	}
	private, err := secret.ReadPrivate(r.Key)
	e, err := editSecrets(ctx, s, cmp.Or(r.Validate(), err), nil)
	if err != nil {
		return nil, err
	}
	key, err := s.SealingKey(ctx, e.Records)
	if err != nil {
		return nil, err
	}
	ca, err := pki.ImportAuthority(key, pki.FleetName(s.Fleet), string(chain), string(private), time.Now())
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	question := fmt.Sprintf("Fleet %s will use this CA. "+
		"Applications that do not trust it will be unable to open new connections. Continue?", s.Fleet)
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(e.Records.Groups)), func(name string) bool {
		return e.Records.Groups[name].Certified == nil
	})
	op := s.NewOperation(fleet.OperationCertify, groups)
	op.Certify.Authority = ca.Record
	return changeCertificates(ctx, e, op, r.Waiting)
}

// TLSIssueRequest is the request of [TLSIssue].
type TLSIssueRequest struct {
	Group string `arg:"group"`
	Name  string `arg:"name"`
	Out   string `flag:"out,local" help:"new or empty <DIR> for the files (default GROUP-NAME)"`
	For   string `flag:"for" default:"90d" help:"certificate lifetime, such as 12h or 30d"`
	From  string `flag:"from" help:"trust the certificate that this other <GROUP> has under the name or ID, instead of creating one"`
	CertificateWaiting
}

// TLSIssue writes a client certificate, and makes the group trust it.
func TLSIssue(ctx context.Context, c *admin.Client, r TLSIssueRequest, ui admin.UI) (_ *RotationResult, err error) {
	s := c.Begin("tls issue", ui)
	defer s.End(&err)
	e, sec, err := editCertificates(ctx, s, r.Validate(), r.Group, nil)
	if err != nil {
		return nil, err
	}
	if r.From != "" && r.Out != "" {
		return nil, admin.Usagef("--from writes no files; omit --out")
	} else if r.From != "" {
		return shareClient(ctx, e, r, sec)
	}
	valid, err := parseClientLifetime(r.Name, r.For)
	if err != nil {
		return nil, err
	}
	trust, err := pki.Read(sec)
	if err != nil {
		return nil, err
	}
	op, key := s.NewOperation(fleet.OperationCertify, []string{r.Group}), ""
	if op.Certify.Add, key, err = trust.NewClient(r.Name, valid, time.Now()); err != nil {
		return nil, err
	}
	if why := rotation.RefusedClients(sec, op.Certify, e.Records); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	dir, cert := textfile.Path(cmp.Or(r.Out, r.Group+"-"+r.Name)), op.Certify.Add
	if err := writeClient(dir, map[string]string{"key.pem": key, "cert.pem": cert.PEM, "ca.pem": sec.TLS.Authority.Chain + trust.SuppliedCA()}); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	s.Progressf("wrote cert.pem, key.pem and ca.pem to %s; certificate %s expires at %s UTC", dir, cert.ID,
		cert.Ends.UTC().Format(time.DateTime))
	return changeCertificates(ctx, e, op, r.Waiting)
}

// parseClientLifetime validates a client name and parses the certificate lifetime. Built-in user names are
// rejected, because an engine can authenticate a user by certificate alone.
func parseClientLifetime(name, life string) (time.Duration, error) {
	var p fleet.Period
	switch err := p.UnmarshalText([]byte(life)); {
	case !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@:-]{0,63}$`).MatchString(name):
		return 0, admin.Usagef("%q is not a valid client name; use up to 64 letters, digits and . _ @ : -", name)
	case name == "default" || strings.HasPrefix(name, "redfleet"):
		return 0, admin.Usagef("%q is reserved for built-in users; name the client after its application", name)
	case err != nil:
		return 0, admin.Usagef("--for: %w", err)
	case p.Std() < time.Second || p > 10*fleet.MaxCertificateLife:
		return 0, admin.Usagef("--for is %s; it must be between 1s and %s", p, 10*fleet.MaxCertificateLife)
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

// TLSRevokeRequest is the request of [TLSRevoke].
type TLSRevokeRequest struct {
	Group  string `arg:"group"`
	Client string `arg:"name|id"`
	admin.Confirmation
	CertificateWaiting
}

// TLSRevoke revokes the certificate with an ID, or all with a name.
func TLSRevoke(ctx context.Context, c *admin.Client, r TLSRevokeRequest, ui admin.UI) (_ *RotationResult, err error) {
	s := c.Begin("tls revoke", ui)
	defer s.End(&err)
	e, sec, err := editCertificates(ctx, s, r.Validate(), r.Group, nil)
	if err != nil {
		return nil, err
	}
	op := s.NewOperation(fleet.OperationCertify, []string{r.Group})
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
			r.Group, r.Client, admin.DidYouMean(r.Client, others))
	}
	if why := rotation.RefusedClients(sec, op.Certify, e.Records); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	question := fmt.Sprintf("Group %s will reject the certificate %s from now on. Continue?", r.Group, strings.Join(revoked, ", "))
	if strings.HasSuffix(revoked[0], fleet.AdoptedCA) {
		question = fmt.Sprintf("Group %s will accept only clients with a certificate from redfleet tls issue. Continue?", r.Group)
	}
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	return changeCertificates(ctx, e, op, r.Waiting)
}

// TLSListRequest is the request of [TLSList].
type TLSListRequest struct {
	Group string `arg:"group"`
}

// ClientCertificates is the JSON of `tls list`.
type ClientCertificates struct {
	Group   string                    `json:"-"`
	Clients []fleet.ClientCertificate `json:"clients"`
}

// TLSList lists a group's client certificates.
func TLSList(ctx context.Context, c *admin.Client, r TLSListRequest, ui admin.UI) (_ *ClientCertificates, err error) {
	s := c.Begin("tls list", ui)
	defer s.End(&err)
	sec, _, err := readTrust(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	return &ClientCertificates{r.Group, append([]fleet.ClientCertificate{}, sec.TLS.Clients...)}, nil
}

// checkCertificateFile passes when the group accepts the client certificate given with
// `--certificate`.
// See: docs/operations/troubleshooting.md#a-certificate-is-refused-or-expiring
const checkCertificateFile = "certificate-file"

// CheckCertificate checks whether the group accepts the client certificate in file, for `verify
// --certificate`.
func CheckCertificate(ctx context.Context, s *admin.Session, group, file string) (check fleet.Check, _ error) {
	text, err := textfile.Read(file)
	if err != nil {
		return check, err
	}
	found, err := pki.Parse(string(text))
	if err != nil {
		return check, admin.Usagef("--certificate %s: %w", file, err)
	}
	_, trust, err := readTrust(ctx, s, group)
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

// shareClient makes a group trust a client certificate that was issued for another. The certificate is public and
// signs nothing, so neither group's servers gain the trust of the other's.
func shareClient(ctx context.Context, e *admin.Editor, r TLSIssueRequest, sec fleet.Secret) (*RotationResult, error) {
	other, _, err := readTrust(ctx, e.Session, r.From)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(other.TLS.Clients, func(c fleet.ClientCertificate) bool {
		named := (c.Name == r.Name || c.ID == r.Name) && c.Name != fleet.AdoptedCA
		valid := c.Revoked.IsZero() && time.Now().Before(c.Ends)
		listed := slices.ContainsFunc(sec.TLS.Clients, func(has fleet.ClientCertificate) bool { return has.ID == c.ID })
		return named && valid && !listed
	})
	if i < 0 {
		return nil, fmt.Errorf("nothing was changed: group %s has no valid client certificate %q that group %s does not already list; "+
			"see: redfleet tls list %[1]s", r.From, r.Name, r.Group)
	}
	op := e.Session.NewOperation(fleet.OperationCertify, []string{r.Group})
	op.Certify.Add = other.TLS.Clients[i]
	if why := rotation.RefusedClients(sec, op.Certify, e.Records); why != "" {
		return nil, fmt.Errorf("nothing was changed: %s", why)
	}
	return changeCertificates(ctx, e, op, r.Waiting)
}
