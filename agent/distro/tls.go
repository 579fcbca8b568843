package distro

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// maxCAs keeps reports and the group's secret small. It rules out a system's whole CA bundle.
const maxCAs = 8

func anyFile(fs.FileInfo) error { return nil }

// tlsPort returns the instance's TLS port, or 0.
func (s settings) tlsPort() int {
	port, _ := strconv.Atoi(s.value("tls-port"))
	return port
}

// clientPort returns the port at which the instance's peers know it.
func (s settings) clientPort() int {
	if s.tlsPort() != 0 && (s.ask.Port == 0 || s.enabled("tls-replication")) {
		return s.tlsPort()
	}
	return s.ask.Port
}

func (s settings) enabled(name string) bool { return strings.EqualFold(s.value(name), "yes") }

// refusedTLS returns why the TLS settings do not amount to tls = "on", or "".
func refusedTLS(set settings) string {
	switch {
	case !set.enabled("tls-replication") || set.enabled("cluster-enabled") && !set.enabled("tls-cluster"):
		return "it has a tls-port, but connects to its peers in plaintext: set tls-replication and, in a cluster, tls-cluster; " +
			"or set tls-port 0, and enable TLS after the adoption. Either way, clients must use the port that remains"
	case set.ask.Port != 0:
		return fmt.Sprintf("it also accepts plaintext on port %d, but would not after its move: switch its clients to TLS, "+
			"then set port 0 with CONFIG SET and CONFIG REWRITE", set.ask.Port)
	case set.value("unixsocket") != "":
		return "its unix socket cannot be kept together with TLS: switch its clients to TLS, remove unixsocket, and " + restartSafely
	case set.value("tls-key-file-pass") != "":
		return "its private key has a passphrase: replace the file with a copy from openssl pkey, and remove the line tls-key-file-pass; " +
			"this needs no restart"
	case set.value("tls-ca-cert-file") == "" || set.value("tls-ca-cert-dir") != "":
		return "its CA certificates must be in one file: put them all in tls-ca-cert-file, and remove the line tls-ca-cert-dir; " +
			"clients with a certificate from any other CA are rejected after the move"
	case !strings.EqualFold(cmp.Or(set.value(fleet.CertificateLogin), "off"), "off"):
		return "it maps certificates to users (" + fleet.CertificateLogin + "): give the users passwords, make their " +
			"clients send them, and turn that off"
	}
	return ""
}

// inspectTLS returns an instance's TLS settings, and a configuration that connects to it as its peers do.
func inspectTLS(set settings, now time.Time) (*fleet.UnmanagedTLS, *tls.Config, error) {
	if why := refusedTLS(set); why != "" {
		return nil, nil, errors.New(why)
	}
	found := &fleet.UnmanagedTLS{Files: fleet.CertificateFiles{Chain: set.path("tls-cert-file"), Key: set.path("tls-key-file")}}
	found.AuthClients = strings.ToLower(cmp.Or(set.value("tls-auth-clients"), "yes"))
	roots, err := readCAs(set.path("tls-ca-cert-file"))
	if err != nil {
		return nil, nil, err
	}
	found.CA = pki.PEM(roots...)
	uses := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if found.AuthClients != "no" || set.enabled("tls-cluster") { // the cluster bus always verifies both sides
		uses = append(uses, x509.ExtKeyUsageClientAuth)
	}
	pair, err := pki.ReadSupplied(found.Files, roots, now, uses...)
	if err != nil {
		return nil, nil, fmt.Errorf("its certificate cannot be kept: %w; install a suitable one, and load it with "+
			"CONFIG SET tls-cert-file", err)
	}
	found.Names = first(namesOf(pair.Leaf), maxPerList)
	return found, &tls.Config{
		MinVersion:           tls.VersionTLS12,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		InsecureSkipVerify:   true, //nolint:gosec // like the instances, VerifyConnection checks the chain but not the name
		VerifyConnection: func(s tls.ConnectionState) error {
			return pki.VerifyChain(s.PeerCertificates, roots, x509.ExtKeyUsageServerAuth, now)
		},
	}, nil
}

// readCAs returns the certificates in a file, in an order that does not depend on the file.
func readCAs(file string) ([]*x509.Certificate, error) {
	text, err := textfile.ReadRegular(file, textfile.MaxSize, anyFile)
	if err != nil {
		return nil, fmt.Errorf("the agent, which has no access to /tmp and /home, cannot read its tls-ca-cert-file: %w; "+
			"copy the file to /etc, and change that line", err)
	}
	roots, err := pki.Parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("its tls-ca-cert-file %s: %w; it must contain the CA certificates in PEM format", file, err)
	}
	if len(roots) > maxCAs {
		return nil, fmt.Errorf("its tls-ca-cert-file %s has more than %d certificates: use a file with only the CAs of the group "+
			"and its clients", file, maxCAs)
	}
	slices.SortFunc(roots, func(a, b *x509.Certificate) int { return slices.Compare(a.Raw, b.Raw) })
	return slices.CompactFunc(roots, (*x509.Certificate).Equal), nil
}

// namesOf returns the names by which clients can verify a certificate.
func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		names = append(names, c.Subject.CommonName)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !fleet.CertifiableHost(name) })
}

// unsavedTLS refuses a server whose running TLS settings differ from its file, on which the survey and the move rely.
func unsavedTLS(set settings, live map[string]string) []string {
	want := map[string]string{"tls-port": strconv.Itoa(set.tlsPort())}
	if set.tlsPort() != 0 {
		want["port"], want["tls-replication"] = "0", "yes"
		want["tls-auth-clients"] = cmp.Or(set.value("tls-auth-clients"), "yes")
		for _, name := range []string{"tls-cert-file", "tls-key-file", "tls-ca-cert-file"} {
			want[name] = set.value(name)
		}
	}
	for name, value := range want {
		if is, known := live[name]; known && !strings.EqualFold(is, value) {
			return []string{"its running TLS settings differ from its file; save them with CONFIG REWRITE"}
		}
	}
	return nil
}
