package store

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/keyutil"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// certificateLife is long, because pods read the CA only when they start.
const certificateLife = 30 * 365 * 24 * time.Hour

// Certificate returns the gateway's certificate for host, and the chain that pods trust. Both are kept in the Secret
// at, which is created on first use.
func Certificate(ctx context.Context, c client.Client, at client.ObjectKey, host string) (_ tls.Certificate, ca []byte, _ error) {
	var s corev1.Secret
	err := c.Get(ctx, at, &s)
	if apierrors.IsNotFound(err) {
		s = corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: at.Namespace, Name: at.Name}, Type: corev1.SecretTypeTLS, Data: map[string][]byte{}}
		s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey], err = selfSigned(host)
		if err == nil {
			err = c.Create(ctx, &s)
		}
		if apierrors.IsAlreadyExists(err) { // another replica was first
			return Certificate(ctx, c, at, host)
		}
	}
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	pair, err := tls.X509KeyPair(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey])
	return pair, s.Data[corev1.TLSCertKey], err
}

// selfSigned returns a new certificate for host and its key, as PEM. The key is ECDSA: when all pods reconnect at once,
// RSA signatures are slow enough that handshakes time out and are repeated.
func selfSigned(host string) (certificate, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	self := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(certificateLife)}
	self.Subject.CommonName, self.DNSNames = "redfleet operator", []string{host}
	if ip := net.ParseIP(host); ip != nil {
		self.DNSNames, self.IPAddresses = nil, []net.IP{ip}
	}
	der, signErr := x509.CreateCertificate(rand.Reader, self, self, private.Public(), private)
	key, err = keyutil.MarshalPrivateKeyToPEM(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), key, errors.Join(signErr, err)
}
