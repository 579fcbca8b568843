package store

import (
	"context"
	"crypto/x509"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/cert"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// oneSecret is an API server with at most one Secret.
type oneSecret struct {
	client.Client
	data map[string][]byte
}

func (c *oneSecret) Get(_ context.Context, at client.ObjectKey, obj client.Object, _ ...client.GetOption) error {
	if c.data == nil {
		return apierrors.NewNotFound(corev1.Resource("secrets"), at.Name)
	}
	obj.(*corev1.Secret).Data = c.data
	return nil
}

func (c *oneSecret) Create(_ context.Context, obj client.Object, _ ...client.CreateOption) error {
	c.data = obj.(*corev1.Secret).Data
	return nil
}

func TestPodsTrustTheCertificate(t *testing.T) {
	const service = "redfleet.redfleet.svc"
	chain, key, err := cert.GenerateSelfSignedCertKey(service, nil, nil)
	errtest.Must(t, err)
	for _, tc := range []struct {
		name, host string
		stored     map[string][]byte
		want       x509.PublicKeyAlgorithm
	}{
		{"a new one for a name", service, nil, x509.ECDSA},
		{"a new one for an address", "10.0.0.5", nil, x509.ECDSA},
		{"that of an earlier release", service, map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: key}, x509.RSA},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := &oneSecret{data: tc.stored}
			_, ca, err := Certificate(t.Context(), c, client.ObjectKey{}, tc.host)
			errtest.Must(t, err)
			afterRestart, _, err := Certificate(t.Context(), c, client.ObjectKey{}, tc.host)
			errtest.Must(t, err)
			roots, err := cert.NewPoolFromBytes(ca)
			errtest.Must(t, err)
			_, err = afterRestart.Leaf.Verify(x509.VerifyOptions{DNSName: tc.host, Roots: roots})
			errtest.Must(t, err)
			if got := afterRestart.Leaf.PublicKeyAlgorithm; got != tc.want {
				t.Errorf("the key is %s, want %s", got, tc.want)
			}
		})
	}
}
