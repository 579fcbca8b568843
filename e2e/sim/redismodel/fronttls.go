package redismodel

import (
	"crypto/tls"
	"errors"
	"iter"
	"net"
	"os"
)

// tlsHandshake is the first byte that a TLS client sends.
const tlsHandshake = 0x16

// terminator is the server's side of a client's TLS session. It runs at the client's end with the certificates that the
// server had when the handshake reached it, so the modelled network carries commands as it does without TLS.
// All its methods are called with the World's lock held.
type terminator struct {
	// Conn is the front. Only Read and Write are replaced.
	net.Conn
	in *[]byte
	// records are written by the client and not decrypted yet.
	records []byte

	session *tls.Conn
	// The handshake is a coroutine: suspend waits for more records, resume continues, stop abandons it.
	suspend func(struct{}) bool
	resume  func() (struct{}, bool)
	stop    func()
	err     error
}

// begin answers the client's first records.
func (t *terminator) begin(d *disk, server *credentials) {
	t.session = tls.Server(t, &tls.Config{
		MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{server.own}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !server.trusts(d, s.PeerCertificates[0]) {
				return errors.New("certificate verify failed")
			}
			return nil
		},
	})
	t.resume, t.stop = iter.Pull(func(suspend func(struct{}) bool) {
		t.suspend = suspend
		t.err = t.session.Handshake()
		t.suspend = nil
	})
	t.resume()
}

// decrypt returns the plaintext of the client's records. err is set afterwards if the handshake has failed.
func (t *terminator) decrypt(records []byte) (plain []byte) {
	if t.records = append(t.records, records...); t.suspend != nil {
		t.resume()
	}
	var chunk [1024]byte
	for t.session != nil && t.suspend == nil {
		n, err := t.session.Read(chunk[:])
		if plain = append(plain, chunk[:n]...); err != nil {
			break
		}
	}
	return plain
}

// Read never blocks. After the handshake a temporary error tells the session that there is no more for now.
func (t *terminator) Read(b []byte) (int, error) {
	for len(t.records) == 0 {
		if t.suspend == nil || !t.suspend(struct{}{}) {
			return 0, os.ErrDeadlineExceeded
		}
	}
	n := copy(b, t.records)
	t.records = t.records[n:]
	return n, nil
}

// Write queues records for the client.
func (t *terminator) Write(b []byte) (int, error) {
	*t.in = append(*t.in, b...)
	return len(b), nil
}

// abandon ends a handshake that is in progress.
func (t *terminator) abandon() {
	if t != nil && t.stop != nil {
		t.stop()
	}
}
