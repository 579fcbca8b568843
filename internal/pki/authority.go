package pki

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// Authority is the fleet's CA, opened.
type Authority struct {
	Record fleet.Authority
	chain  []*x509.Certificate
	key    crypto.Signer
}

// FleetName is how the certificates of a fleet that has no CA yet are to name it.
func FleetName(name string) string { return name + " " + tag() }

// NewAuthority makes a fleet its own CA; name is from FleetName.
func NewAuthority(seal secret.Key, name string, now time.Time) (*Authority, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: subject(name, "", "CA "+tag()), NotBefore: now.Add(-early), NotAfter: now.Add(caLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLen: 1, KeyUsage: x509.KeyUsageCertSign}
	template.Subject.OrganizationalUnit = nil
	own, err := sign(template, nil, key.Public(), key)
	if err != nil {
		return nil, err
	}
	a := &Authority{Record: fleet.Authority{Format: fleet.Format, Fleet: name, Chain: PEM(own)}, chain: []*x509.Certificate{own}, key: key}
	return a, a.Seal(seal)
}

// TakeAuthority makes the user's CA the fleet's. chain is its certificate and those above it, key its
// key, both in PEM. No error holds any of the key.
func TakeAuthority(seal secret.Key, name, chain, key string, now time.Time) (*Authority, error) {
	if strings.Contains(key, "ENCRYPTED") {
		return nil, errors.New("the CA's key has a passphrase; give a copy without: openssl pkey -in FILE -out COPY")
	}
	a, err := authority(fleet.Authority{Format: fleet.Format, Fleet: name, Chain: chain}, key)
	if err != nil {
		return nil, err
	}
	a.Record.Chain = PEM(a.chain...) // the file may hold the key too
	if err := a.fit(now); err != nil {
		return nil, fmt.Errorf("%q cannot be the fleet's CA: %w", a.chain[0].Subject, err)
	}
	return a, a.Seal(seal)
}

// fit tells whether a client would take what hangs under it.
func (a *Authority) fit(now time.Time) error {
	for i, c := range a.chain {
		switch {
		case !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
			return fmt.Errorf("%q may sign no certificates; want basicConstraints CA:TRUE and keyUsage keyCertSign", c.Subject)
		case c.MaxPathLen >= 0 && c.MaxPathLen <= i:
			return fmt.Errorf("%q has pathlen %d, and each group has a CA of its own below it; want pathlen %d or none", c.Subject, c.MaxPathLen, i+1)
		case now.After(c.NotAfter) || now.Before(c.NotBefore):
			return fmt.Errorf("%q is valid from %s to %s only", c.Subject, stamp(c.NotBefore), stamp(c.NotAfter))
		case len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth):
			return fmt.Errorf("%q is not for servers; want extendedKeyUsage serverAuth, or none", c.Subject)
		case i > 0 && a.chain[i-1].CheckSignatureFrom(c) != nil:
			return fmt.Errorf("%q has not signed %q, which stands before it; put each certificate before the one that signed it", c.Subject, a.chain[i-1].Subject)
		}
	}
	return nil
}

func authority(record fleet.Authority, key string) (*Authority, error) {
	chain, err := Parse(record.Chain)
	if err != nil {
		return nil, fmt.Errorf("the CA's certificate: %w", err)
	}
	pair, err := tls.X509KeyPair([]byte(record.Chain), []byte(key))
	signer, signs := pair.PrivateKey.(crypto.Signer)
	if err != nil || !signs {
		return nil, fmt.Errorf("the CA's key is no private key in PEM, or not that of %q, the first certificate given", chain[0].Subject)
	}
	return &Authority{Record: record, chain: chain, key: signer}, nil
}

// OpenAuthority opens a record.
func OpenAuthority(key secret.Key, record fleet.Authority) (*Authority, error) {
	if !key.Holds(record.Recipient) {
		return nil, fmt.Errorf("the fleet's CA: %w: it was sealed for %s, the key here is %s", secret.ErrWrongKey, record.Recipient, key.Recipient())
	}
	opened, err := key.Opening(base64.NewDecoder(base64.StdEncoding, strings.NewReader(record.Key)))
	if err != nil {
		return nil, fmt.Errorf("the fleet's CA: %w", err)
	}
	text, err := io.ReadAll(opened)
	if err != nil {
		return nil, fmt.Errorf("the fleet's CA: %w", secret.ErrDamaged)
	}
	return authority(record, string(text))
}

// Seal has the record hold its key, sealed for this one.
func (a *Authority) Seal(key secret.Key) error {
	text, err := keyPEM(a.key)
	if err != nil {
		return err
	}
	var sealed bytes.Buffer
	w, err := key.Sealing(&sealed)
	if err == nil {
		_, err = io.WriteString(w, text)
		err = errors.Join(err, w.Close())
	}
	if err != nil {
		return fmt.Errorf("seal the fleet's CA: %w", err)
	}
	a.Record.Key, a.Record.Recipient = base64.StdEncoding.EncodeToString(sealed.Bytes()), key.Recipient()
	return nil
}

// Fingerprint is that of its whole chain: groups show those above it too.
func (a *Authority) Fingerprint() string { return Fingerprint(a.chain...) }

// NewIssuer makes one for a group, with its key sealed for a recipient.
func (a *Authority) NewIssuer(group, recipient string, now time.Time) (i fleet.Issuer, err error) {
	key, err := newKey()
	if err != nil {
		return i, err
	}
	own, err := sign(&x509.Certificate{Subject: subject(a.Record.Fleet, group, "issuer "+tag()), NotBefore: now.Add(-early), NotAfter: now.Add(caLife),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign}, nil, key.Public(), key)
	if err != nil {
		return i, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return i, err
	}
	text, err := secret.NewPassword(base64.StdEncoding.EncodeToString(der))
	if err != nil {
		return i, err
	}
	if i.Key, err = secret.Seal(recipient, text); err != nil {
		return i, err
	}
	i.Own = PEM(own)
	return i, a.cross(&i)
}

// Adopt signs a group's issuers. Their keys stay, and with them whom the group trusts.
func (a *Authority) Adopt(c *fleet.Certificates) error {
	c.Authority = a.Record
	for _, i := range c.Issuers() {
		if err := a.cross(i); err != nil {
			return err
		}
	}
	return nil
}

func (a *Authority) cross(i *fleet.Issuer) error {
	own, err := Parse(i.Own)
	if err != nil {
		return fmt.Errorf("the group's issuer: %w", err)
	}
	template := *own[0]
	template.SerialNumber, template.SignatureAlgorithm = nil, x509.UnknownSignatureAlgorithm
	template.NotAfter = ends(append(own, a.chain...))
	crossed, err := sign(&template, a.chain[0], template.PublicKey, a.key)
	if err != nil {
		return err
	}
	i.Crossed = PEM(crossed)
	return nil
}

// ends is when the first of them does.
func ends(chain []*x509.Certificate) time.Time {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

// Reseal gives a group's certificates with their keys sealed for what the key seals for; nil of nil.
func Reseal(key secret.Key, c *fleet.Certificates) (_ *fleet.Certificates, err error) {
	if c = c.Clone(); c == nil {
		return nil, nil
	}
	for _, i := range c.Issuers() {
		if i.Key, err = key.Reseal(i.Key); err != nil {
			return nil, fmt.Errorf("its issuer: %w", err)
		}
	}
	if c.Authority.Recipient == key.Recipient() {
		return c, nil
	}
	a, err := OpenAuthority(key, c.Authority)
	if err != nil {
		return nil, err
	}
	err = a.Seal(key)
	c.Authority = a.Record
	return c, err
}
