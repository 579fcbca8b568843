package importer

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// ReadCA reads the certificates of the CAs that the source's servers are verified against.
func ReadCA(path string) (*x509.CertPool, error) {
	certs, _, err := readCertificates(path)
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool, err
}

// ReadClientCertificate reads a certificate with its chain, in any order. keyPath is empty if that file has the key.
func ReadClientCertificate(certPath, keyPath string) (tls.Certificate, error) {
	certs, blocks, err := readCertificates(certPath)
	if err == nil && keyPath != "" && keyPath != certPath {
		blocks, err = readBlocks(keyPath)
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPath = cmp.Or(keyPath, certPath)
	at := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if at < 0 {
		return tls.Certificate{}, fmt.Errorf("%s has no private key; pass its file with --client-key", keyPath)
	}
	key := blocks[at]
	if strings.Contains(key.Type+key.Headers["Proc-Type"], "ENCRYPTED") {
		return tls.Certificate{}, fmt.Errorf("the key in %s is encrypted; decrypt it with: "+
			"openssl pkey -in %s -out client.key", keyPath, escape.Shell(keyPath))
	}
	for i, leaf := range certs {
		var pair tls.Certificate
		leafPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw})
		if pair, err = tls.X509KeyPair(leafPEM, pem.EncodeToMemory(key)); err == nil {
			for _, issuer := range slices.Delete(certs, i, i+1) {
				pair.Certificate = append(pair.Certificate, issuer.Raw)
			}
			return pair, nil
		}
	}
	return tls.Certificate{}, fmt.Errorf("the key in %s does not belong to the certificate in %s: %w",
		keyPath, certPath, err)
}

// readCertificates returns the certificates in a file, and all of its blocks.
func readCertificates(path string) (certs []*x509.Certificate, blocks []*pem.Block, err error) {
	if blocks, err = readBlocks(path); err != nil {
		return nil, nil, err
	}
	for _, b := range blocks {
		var der asn1.RawValue // a TRUSTED CERTIFICATE has more data after it
		if _, err := asn1.Unmarshal(b.Bytes, &der); err != nil || !strings.HasSuffix(b.Type, "CERTIFICATE") {
			continue
		}
		if c, err := x509.ParseCertificate(der.FullBytes); err == nil {
			certs = append(certs, c)
		}
	}
	if len(certs) == 0 {
		return nil, nil, fmt.Errorf("%s has no certificate in PEM or DER form", path)
	}
	return certs, blocks, nil
}

// readBlocks reads a PEM file, or a DER file with one certificate or key.
func readBlocks(path string) (blocks []*pem.Block, _ error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	// Accept text that is indented as in YAML, has \n as in JSON, or was concatenated without a final newline.
	rest := bytes.ReplaceAll(text, []byte(`\n`), []byte("\n"))
	rest = regexp.MustCompile(`-----(BEGIN|END) [A-Z0-9 ]+-----`).ReplaceAll(rest, []byte("\n$0\n"))
	rest = regexp.MustCompile(`\s*\n\s*`).ReplaceAll(rest, []byte("\n"))
	for {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			break
		}
		blocks = append(blocks, b)
	}
	var pkcs12 struct {
		Version  int
		Contents struct{ Type asn1.ObjectIdentifier }
	}
	if len(blocks) > 0 || !bytes.HasPrefix(text, []byte{0x30}) { // DER begins with a sequence
		return blocks, nil
	} else if _, err := asn1.Unmarshal(text, &pkcs12); err == nil && pkcs12.Version == 3 {
		return nil, fmt.Errorf("%s is a PKCS #12 file; convert it with: "+
			"openssl pkcs12 -nodes -in %s -out client.pem", path, escape.Shell(path))
	} else if _, err := x509.ParseCertificate(text); err == nil {
		return []*pem.Block{{Type: "CERTIFICATE", Bytes: text}}, nil
	}
	return []*pem.Block{{Type: "PRIVATE KEY", Bytes: text}}, nil
}
