package consul

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// TLS configures server and client certificates. Empty fields fall back to Consul's environment
// variables.
type TLS struct {
	// CAFile verifies Consul. CertFile and KeyFile are the client certificate. All are PEM.
	CAFile   string `json:"ca_file,omitempty"`
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
	// ServerName is the name in Consul's certificate, if not the address.
	ServerName string `json:"server_name,omitempty"`
}

// applyTo overrides c with the non-empty fields.
func (t TLS) applyTo(c *api.TLSConfig) {
	for _, f := range []struct {
		to   *string
		from string
	}{{&c.CAFile, t.CAFile}, {&c.CertFile, t.CertFile}, {&c.KeyFile, t.KeyFile}, {&c.Address, t.ServerName}} {
		if f.from != "" {
			*f.to = f.from
		}
	}
}

// httpClient returns a client with the certificates in c. It reads the files itself, because the
// api package rejects a byte-order mark and ignores signals while blocked on a pipe.
func httpClient(transport *http.Transport, c api.TLSConfig) (*http.Client, error) {
	for _, f := range []struct {
		path *string
		pem  *[]byte
	}{{&c.CAFile, &c.CAPem}, {&c.CertFile, &c.CertPEM}, {&c.KeyFile, &c.KeyPEM}} {
		if *f.path == "" {
			continue
		}
		text, err := readPEM(*f.path)
		if err != nil {
			return nil, err
		}
		*f.path, *f.pem = "", text
	}
	return api.NewHttpClient(transport, c)
}

// readPEM also accepts DER certificates, as exported by Windows and Java.
func readPEM(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("reading a certificate for Consul: %w", err)
	}
	if block, _ := pem.Decode(text); block != nil {
		return text, nil
	}
	certs, err := x509.ParseCertificates(text)
	if err != nil || len(certs) == 0 {
		return nil, fmt.Errorf("%s contains neither a certificate nor a key: expected a -----BEGIN …----- line", path)
	}
	var out []byte
	for _, c := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return out, nil
}
