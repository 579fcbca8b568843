//go:build integration || long

package importer

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// certificates creates files with openssl and returns a function that resolves their paths.
func certificates(t *testing.T, more string) func(name string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `
new() {
	n=$1; shift
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $n.key -out $n.crt -subj /CN=$n "$@"
}
new ca
new stranger
new client -CA ca.crt -CAkey ca.key
new server -CA ca.crt -CAkey ca.key -addext subjectAltName=DNS:cache.test
`+more)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(name string) string {
		if name == "" {
			return ""
		}
		return filepath.Join(cmd.Dir, name)
	}
}

// useTLS makes the import connect to the source with TLS, and returns the CA, which it does not trust yet.
func (f *fixture) useTLS() *x509.CertPool {
	t := f.t
	ca, pool := consultest.NewAuthority(t), x509.NewCertPool()
	cert, key := ca.Issue("old", x509.ExtKeyUsageServerAuth)
	f.From.Addr.Port, f.From.TLS = redistest.FreePort(t, "127.0.0.1"), &tls.Config{MinVersion: tls.VersionTLS12}
	f.do("CONFIG", "SET", "tls-cert-file", cert, "tls-key-file", key, "tls-auth-clients", "no", "tls-port", f.From.Addr.Port)
	pool.AddCert(ca.Certificate)
	return pool
}

func TestASourceWithTLS(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ca := f.useTLS()
	_, err := Run(t.Context(), f.Options)
	refusedWith(t, err, "unknown authority")
	f.From.TLS.RootCAs = ca
	f.follow()
	f.do("SET", "later", "1")
	f.cutOver(usual)
}

func TestTLSThroughASentinel(t *testing.T) {
	t.Parallel()
	file := certificates(t, "")
	tlsConfig := func(name string, port int) string {
		return fmt.Sprintf("tls-port %d\ntls-cert-file %s\ntls-key-file %s\ntls-ca-cert-file %s\ntls-replication yes\n",
			port, file(name+".crt"), file(name+".key"), file("ca.crt"))
	}
	port := redistest.FreePort(t, "127.0.0.1")
	plain, secure := redistest.FreePort(t, "127.0.0.1"), redistest.FreePort(t, "127.0.0.1")
	f := newFixture(t, tlsConfig("server", port))
	conf := fmt.Appendf(nil,
		"bind 127.0.0.1\nport %d\n%ssentinel monitor old 127.0.0.1 %d 1\nsentinel auth-pass old %s\n",
		plain, tlsConfig("server", secure), port, password)
	redistest.Start(t, redistest.Write(t, t.TempDir(), "sentinel.conf", conf),
		fmt.Sprint("127.0.0.1:", plain), "", "--sentinel")
	f.From.Addr.Port, f.From.MasterName, f.CutOver = secure, "old", &usual
	f.refusedEarly("rediss://")

	f.From.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	f.refusedEarly("--ca-file")
	f.From.TLS.RootCAs, _ = ReadCA(file("ca.crt"))
	f.refusedEarly("valid for cache.test, not for 127.0.0.1", "--server-name")
	f.From.TLS.ServerName = "server" // the common name does not count if there are other names
	f.refusedEarly("not for server")
	f.From.TLS.ServerName = "cache.test"
	f.refusedEarly("--client-cert")
	present := func(name string) {
		pair, err := ReadClientCertificate(file(name+".crt"), file(name+".key"))
		errtest.Must(t, err)
		f.From.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	present("stranger")
	f.refusedEarly("trust")
	present("client")

	// The discovered master is verified too. This certificate has only a common name.
	f.do("CONFIG", "SET", "tls-cert-file", file("client.crt"), "tls-key-file", file("client.key"))
	f.refusedEarly("valid for client, not for cache.test or 127.0.0.1")
	direct := *f
	direct.From.Addr.Port, direct.From.MasterName, direct.From.TLS = port, "", f.From.TLS.Clone()
	direct.From.TLS.ServerName, direct.CutOver = "client", &stopped
	direct.imports()

	f.do("CONFIG", "SET", "tls-cert-file", file("server.crt"), "tls-key-file", file("server.key"))
	f.run("SET later 1")
	f.imports()
}

func TestClientCertificateFiles(t *testing.T) {
	t.Parallel()
	file := certificates(t, `
cat client.key ca.crt client.crt > all.pem
{ printf '\357\273\277'; sed 's/$/\r/' client.crt; } > windows.crt
sed 's/^/    /' all.pem > indented.pem
awk '{printf "%s\\n", $0}' all.pem > json.pem
printf %s%s "$(cat client.crt)" "$(cat client.key)" > joined.pem
openssl x509 -in client.crt -outform der -out client.der
openssl x509 -in client.crt -addtrust clientAuth -out trusted.pem
openssl pkey -in client.key -outform der -out key.der
openssl pkey -in client.key -aes128 -passout pass:secret -out pkcs8.key
openssl ec -in client.key -aes128 -passout pass:secret -out legacy.key
openssl pkcs12 -export -in client.crt -inkey client.key -passout pass: -out client.p12
openssl pkcs12 -nodes -in client.p12 -passin pass: -out bags.pem
`)
	want, err := tls.LoadX509KeyPair(file("client.crt"), file("client.key"))
	errtest.Must(t, err)
	for _, c := range []struct{ cert, key, refusal string }{
		{"all.pem", "", ""}, {"all.pem", "all.pem", ""}, {"indented.pem", "", ""},
		{"json.pem", "", ""}, {"joined.pem", "", ""},
		{"bags.pem", "", ""}, {"windows.crt", "client.key", ""},
		{"client.der", "key.der", ""}, {"trusted.pem", "client.key", ""},
		{"client.crt", "", "--client-key"},
		{"client.key", "client.crt", "has no certificate"},
		{"client.crt", "server.key", "does not belong"},
		{"client.crt", "pkcs8.key", "is encrypted"},
		{"client.crt", "legacy.key", "is encrypted"},
		{"client.p12", "", "openssl pkcs12"},
		{"client.crt", "missing.key", "no such file"},
	} {
		t.Run(c.cert+" "+c.key, func(t *testing.T) {
			pair, err := ReadClientCertificate(file(c.cert), file(c.key))
			if c.refusal != "" {
				refusedWith(t, err, c.refusal)
			} else if err != nil || !pair.Leaf.Equal(want.Leaf) {
				t.Error("not the client's certificate:", err)
			}
		})
	}
}
