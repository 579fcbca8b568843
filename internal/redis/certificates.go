package redis

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Certificate returns an instance's certificate, or nil on a plaintext connection. It sends no
// password.
func (n Network) Certificate(ctx context.Context, addr fleet.Addr) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, n.timeout())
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
	// Let the instance finish its handshake, or it logs an error.
	_ = conn.SetDeadline(time.Now().Add(DefaultTimeout / 10))
	if _, err := conn.Write([]byte("PING\r\n")); err == nil {
		_, _ = conn.Read(make([]byte, 256))
	}
	return secure.ConnectionState().PeerCertificates[0], nil
}

// LoadCertificate reloads the server's certificate, key and CA file. Existing connections stay
// open.
func (s *Server) LoadCertificate(ctx context.Context, own, trusted string) error {
	_, err := s.do(ctx, "CONFIG", "SET", "tls-cert-file", own, "tls-key-file", own, "tls-ca-cert-file", trusted)
	return err
}
