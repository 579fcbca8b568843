package importer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// tlsDialer connects to the servers of a source. Sentinels and clusters announce their servers by IP address, which
// certificates rarely list, so a discovered server may also present a certificate for the name of the source.
type tlsDialer struct{ from From }

// DialContext returns a connection after its handshake.
func (d tlsDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	config := d.from.TLS.Clone()
	names := []string{cmp.Or(config.ServerName, d.from.Addr.Host)}
	config.ServerName = names[0]
	if addr != d.from.Addr.String() {
		if names = append(names, host); net.ParseIP(host) == nil {
			config.ServerName = host // a gateway may route by it
		}
	}
	config.InsecureSkipVerify = true // the built-in verification takes one name only; VerifyConnection replaces it
	config.VerifyConnection = func(s tls.ConnectionState) error {
		return verify(s.PeerCertificates, config.RootCAs, names)
	}
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, network, addr)
	if errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(tls.RecordHeaderError)) {
		// Not wrapped: go-redis would unwrap it, and drop the advice.
		err = errors.New("TLS connection failed (" + err.Error() + "); if this port does not use TLS, use redis://")
	}
	return conn, err
}

// verify checks that a trusted CA has issued the server's certificate for one of the names.
func verify(chain []*x509.Certificate, roots *x509.CertPool, names []string) error {
	leaf, intermediates := chain[0], x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
		return err
	}
	listed := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		listed = append(listed, ip.String())
	}
	for _, name := range names {
		// Like OpenSSL, fall back to the common name. Redis's own script creates certificates with no other name.
		if leaf.VerifyHostname(name) == nil || len(listed) == 0 && strings.EqualFold(leaf.Subject.CommonName, name) {
			return nil
		}
	}
	if len(listed) == 0 {
		listed = []string{leaf.Subject.CommonName}
	}
	return fmt.Errorf("its certificate is valid for %s, not for %s; pass the expected name with --server-name",
		strings.Join(listed, ", "), strings.Join(slices.Compact(names), " or "))
}

const needsCertificate = "pass a client certificate and its key with --client-cert and --client-key"

// tlsHint explains a TLS error. With TLS 1.3, the server's alert arrives after the handshake, in place of a reply.
func tlsHint(text string) string {
	for cause, hint := range map[string]string{
		"signed by unknown authority":        "; pass the certificate of the source's CA with --ca-file",
		"tls: certificate required":          "; " + needsCertificate,
		"tls: handshake failure":             "; if the source requires it, " + needsCertificate,
		"tls: unknown certificate authority": "; the source does not trust the CA of the client certificate",
		"tls: expired certificate":           "; the client certificate has expired",
		"tls: unsupported certificate":       "; the client certificate is not issued for client authentication",
	} {
		if strings.Contains(text, cause) {
			return hint
		}
	}
	return ""
}

// closedHint names the usual reason why a server closes a new connection without a reply.
func (f From) closedHint() string {
	if f.TLS == nil {
		return "if this port uses TLS, use rediss://"
	}
	return "if the source requires it, " + needsCertificate + ", issued by a CA that it trusts"
}
