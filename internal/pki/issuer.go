package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// Issuer makes the certificates of one group. It is safe for concurrent use.
type Issuer struct{ now atomic.Pointer[opened] }

// opened is one version of it.
type opened struct {
	*Trust
	key crypto.Signer
	// judges is by what peers are taken: Trust, or a later one whose issuer did not open.
	judges *Trust
}

// Open takes it from a group's secret; nil where that has none.
func Open(key secret.Key, sec fleet.Secret) (*Issuer, error) {
	if sec.TLS == nil {
		return nil, nil
	}
	t, err := Read(sec)
	if err != nil {
		return nil, err
	}
	text, err := key.Open(sec.TLS.Issuer.Key, sec.Recipient)
	if err != nil {
		return nil, fmt.Errorf("the issuer of group %s: %w", sec.Group, err)
	}
	der, _ := base64.StdEncoding.DecodeString(text.Reveal())
	parsed, _ := x509.ParsePKCS8PrivateKey(der)
	private, ok := parsed.(*ecdsa.PrivateKey)
	if !ok || !private.PublicKey.Equal(t.issuers[0].PublicKey) {
		return nil, fmt.Errorf("the issuer of group %s: %w: it holds no key of its certificate", sec.Group, secret.ErrDamaged)
	}
	i := &Issuer{}
	i.now.Store(&opened{t, private, t})
	return i, nil
}

// Follow has it, and each configuration that it gave, go by a newer version of the secret from now on.
// It gives the one to keep. Either may be nil.
func (i *Issuer) Follow(newer *Issuer) *Issuer {
	if i == nil || newer == nil {
		return newer
	}
	i.now.Store(newer.now.Load())
	return i
}

// Heed has it take the peers that a newer version of the secret does, and go on signing as it did.
func (i *Issuer) Heed(newer *Trust) {
	o := *i.now.Load()
	o.judges = newer
	i.now.Store(&o)
}

// Trust is its public part.
func (i *Issuer) Trust() *Trust { return i.now.Load().judges }

// ClientConfig is for a connection to an instance of the group. As the instances do, it takes each of the group's
// servers at any address, and nobody else: the error is a *Refusal then, and nothing was sent. Nil of nil.
func (i *Issuer) ClientConfig() *tls.Config {
	return i.Asking(func(c *x509.Certificate) error {
		return refusal(i.Trust().Judge(c, x509.ExtKeyUsageServerAuth, time.Now()))
	})
}

// RenewingConfig is ClientConfig for the agent that is to replace a certificate of the group which has ended.
func (i *Issuer) RenewingConfig() *tls.Config {
	return i.Asking(func(c *x509.Certificate) error {
		return refusal(i.Trust().Judge(c, x509.ExtKeyUsageServerAuth, c.NotAfter))
	})
}

// Asking shows a certificate of the group, and leaves the peer's to judge.
func (i *Issuer) Asking(judge func(*x509.Certificate) error) *tls.Config {
	if i == nil {
		return nil
	}
	own := i.renewing(nil)
	return &tls.Config{
		MinVersion:           tls.VersionTLS12,
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection does it, and says why
		VerifyConnection:     verify(judge),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() },
	}
}

// ServerConfig is for who stands in for the group's servers under these names and addresses, beside those of the
// spec. It takes the clients that they take. With ClientAuth = tls.NoClientCert and no VerifyConnection it takes anybody.
func (i *Issuer) ServerConfig(hosts ...string) *tls.Config {
	own := i.renewing(hosts)
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		ClientAuth:     tls.RequireAnyClientCert,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() },
		VerifyConnection: verify(func(c *x509.Certificate) error {
			return refusal(i.Trust().Judge(c, x509.ExtKeyUsageClientAuth, time.Now()))
		}),
	}
}

func verify(judge func(*x509.Certificate) error) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the peer showed no certificate")
		}
		return judge(s.PeerCertificates[0])
	}
}

func refusal(r *Refusal) error {
	if r == nil {
		return nil
	}
	return r
}

// renewing gives a certificate that is made when it is first needed, and anew when it is due.
func (i *Issuer) renewing(hosts []string) func() (*tls.Certificate, error) {
	var (
		mu   sync.Mutex
		from *opened
		made *tls.Certificate
	)
	return func() (_ *tls.Certificate, err error) {
		mu.Lock()
		defer mu.Unlock()
		if o, now := i.now.Load(), time.Now(); made == nil || o != from || worn(made.Leaf, now) {
			from = o
			made, err = o.leaf("redfleet program", hosts, o.record.Life.Std(), now)
		}
		return made, err
	}
}

// RenewAt is when a third of its life is over. The rest is the time that there is to mend whatever keeps it from being renewed.
func RenewAt(c *x509.Certificate) time.Time {
	made := c.NotBefore.Add(early)
	return made.Add(c.NotAfter.Sub(made) / 3)
}

func worn(c *x509.Certificate, now time.Time) bool {
	return now.Before(c.NotBefore) || !now.Before(RenewAt(c))
}

// leaf is for both ends of a connection, as a server is a client of its master. Its name has a blank,
// which no ACL user's has. It tells the version of the secret, and so what who shows it trusts.
func (o *opened) leaf(name string, hosts []string, life time.Duration, now time.Time) (*tls.Certificate, error) {
	template := &x509.Certificate{Subject: subject(o.record.Authority.Fleet, o.group, name)}
	template.Subject.SerialNumber = strconv.Itoa(o.record.Changed)
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	return leaf(template, slices.Concat(hosts, o.record.Names), life, now, o.issuers[0], o.key, o.chain)
}

func leaf(template *x509.Certificate, hosts []string, life time.Duration, now time.Time, parent *x509.Certificate, by crypto.Signer, chain []*x509.Certificate) (*tls.Certificate, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	template.NotBefore, template.NotAfter = now.Add(-early), now.Add(life)
	template.BasicConstraintsValid, template.KeyUsage = true, x509.KeyUsageDigitalSignature
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() {
			template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
		} else if err != nil && host != "" {
			template.DNSNames = append(template.DNSNames, strings.TrimSuffix(host, "."))
		}
	}
	c, err := sign(template, parent, key.Public(), by)
	if err != nil {
		return nil, err
	}
	made := &tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: key, Leaf: c}
	for _, above := range chain {
		made.Certificate = append(made.Certificate, above.Raw)
	}
	return made, nil
}

// Version is that of the secret from which a certificate of the group was made.
func Version(c *x509.Certificate) int {
	n, _ := strconv.Atoi(c.Subject.SerialNumber)
	return n
}
