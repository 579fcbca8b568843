package redis

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Certificate is the one that an instance shows; nil where the network speaks clear to it. No password is shown.
func (n Network) Certificate(ctx context.Context, addr fleet.Addr) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	conn, err := n.dialer().DialContext(ctx, "tcp", addr.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	secure, is := conn.(*tls.Conn)
	if !is {
		return nil, nil
	}
	// The instance logs a connection that ends before it has done its part of the handshake.
	_ = conn.SetDeadline(time.Now().Add(DefaultTimeout / 10))
	if _, err := conn.Write([]byte("PING\r\n")); err == nil {
		_, _ = conn.Read(make([]byte, 256))
	}
	return secure.ConnectionState().PeerCertificates[0], nil
}

// LoadCertificate has the server read its certificate, its key and whom it trusts anew. Open connections stay.
func (s *Server) LoadCertificate(ctx context.Context, own, trusted string) error {
	_, err := s.do(ctx, "CONFIG", "SET", "tls-cert-file", own, "tls-key-file", own, "tls-ca-cert-file", trusted)
	return err
}
