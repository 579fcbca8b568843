package consul

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"
)

// errMisconfigured means that a server responds, but the address, scheme or certificates are wrong.
// Retrying does not help. It matches ErrUnavailable, since nothing is known and nothing may change.
var errMisconfigured error = misconfiguredError{}

type misconfiguredError struct{}

func (misconfiguredError) Error() string { return "the Consul connection is misconfigured" }

func (misconfiguredError) Is(target error) bool { return target == ErrUnavailable }

// misconfigurationAdvice returns advice if err indicates a misconfiguration, or "".
func misconfigurationAdvice(err error) string {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var noTLS tls.RecordHeaderError
	var remote *net.OpError
	var moved *movedError
	var noJSON *json.SyntaxError
	var otherJSON *json.UnmarshalTypeError
	switch {
	case errors.As(err, &moved):
		return "use " + moved.address + " as the Consul address"
	case errors.As(err, &noJSON), errors.As(err, &otherJSON):
		return errNotConsul.Error()
	case errors.As(err, &unknown):
		return "specify the CA that signed Consul's certificate: ca_file under [consul] in the daemon settings, or CONSUL_CACERT for a command"
	case errors.As(err, &name):
		return "connect to a name in Consul's certificate, or set the expected name: server_name under [consul] in the daemon settings, " +
			"or CONSUL_TLS_SERVER_NAME for a command"
	case errors.As(err, &invalid):
		return "renew Consul's certificate, or correct this host's clock"
	case errors.Is(err, http.ErrSchemeMismatch) && wantsTLS():
		return "CONSUL_HTTP_SSL forces HTTPS regardless of the address; unset it, and prefix the address with http://"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "prefix the address with http://"
	case errors.As(err, &noTLS):
		return "the server does not use HTTPS; check the address and port"
	case errors.As(err, &remote) && remote.Op == "remote error" && strings.Contains(remote.Err.Error(), "certificate"):
		return "Consul requires a client certificate signed by its CA: set cert_file and key_file under [consul] in the daemon " +
			"settings, or CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY for a command"
	}
	return ""
}

// movedError is a redirect that would change a request's method.
type movedError struct{ address string }

func (e *movedError) Error() string { return "the server redirects to " + e.address }

// checkRedirect follows redirects, except those that turn a write into a read, whose response would be
// mistaken for the write's.
func checkRedirect(next *http.Request, before []*http.Request) error {
	if next.Method != before[0].Method {
		path, _, _ := strings.Cut(next.URL.EscapedPath(), "/v1/")
		return &movedError{next.URL.Scheme + "://" + next.URL.Host + path}
	}
	if len(before) >= maxRedirects {
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	return nil
}

const maxRedirects = 10

func wantsTLS() bool {
	yes, err := strconv.ParseBool(os.Getenv(api.HTTPSSLEnvName))
	return err == nil && yes
}

// portHint returns advice for a failed dial to an address without a port, which defaults to the
// scheme's port rather than Consul's.
func portHint(u *url.URL) string {
	if u.Port() != "" {
		return ""
	}
	port, own := "80", "8500"
	if u.Scheme == "https" {
		port, own = "443", "8501"
	}
	return "; port " + port + " was used because the address has no port; Consul's default is " + own
}
