package proxy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"github.com/redfleet/redfleet/internal/config/specfile"
)

// suppliedCertificate is the certificate of the settings tls_cert_file and tls_key_file.
type suppliedCertificate struct {
	current atomic.Pointer[tls.Certificate]
	// attempted identifies the result of the last read, so that each version is parsed and reported once.
	attempted string
}

// load reads the files if the settings name any. It keeps the current certificate if they are invalid.
func (s *suppliedCertificate) load(c specfile.ProxyConfig) (changed bool, _ error) {
	if c.TLSCertFile == "" {
		return false, nil
	}
	chain, chainErr := os.ReadFile(c.TLSCertFile)
	key, keyErr := os.ReadFile(c.TLSKeyFile)
	err := errors.Join(chainErr, keyErr)
	version := fmt.Sprint(string(chain), string(key), err)
	if version == s.attempted {
		return false, nil
	}
	s.attempted = version
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.X509KeyPair(chain, key)
	}
	if err != nil {
		return false, fmt.Errorf("cannot load tls_cert_file %s with its key: %w", c.TLSCertFile, err)
	}
	s.current.Store(&pair)
	return true, nil
}

// prefer makes config present the supplied certificate, selected by the requested name or by the port. A public CA
// cannot certify internal names, so their clients keep getting the proxy's own certificate.
func (s *suppliedCertificate) prefer(config *tls.Config, c specfile.ProxyConfig) {
	own := config.GetCertificate
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		supplied := s.current.Load()
		selected := hello.ServerName == "" || supplied.Leaf.VerifyHostname(hello.ServerName) == nil
		if c.TLSCertBalancerOnly {
			local, isTCP := hello.Conn.LocalAddr().(*net.TCPAddr)
			selected = isTCP && (local.Port == c.BalancerPort || local.Port == c.BalancerReadPort)
		}
		if selected {
			return supplied, nil
		}
		return own(hello)
	}
}

// reloadCertificate picks up a renewal of the supplied certificate.
func (p *proxy) reloadCertificate() {
	if changed, err := p.supplied.load(p.Config); err != nil {
		p.Log.WithError(err).Error("the proxy keeps its previous certificate")
	} else if changed {
		p.Log.WithField("expires", p.supplied.current.Load().Leaf.NotAfter).Info("loaded the renewed certificate")
	}
}
