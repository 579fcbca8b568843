package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"testing"
)

type underTLS struct{}

func (underTLS) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	return tls.Client(c, &tls.Config{MinVersion: tls.VersionTLS12}), err
}

// TestResetsUnderTLS checks that Close sends a TCP reset (hazard S18).
func TestResetsUnderTLS(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := resettingDialer{underTLS{}}.DialContext(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	peer, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	_ = c.Close()
	if _, err := peer.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the other end reads: %v", err)
	}
}
