package operator

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// renewBefore is how long applications have to load a renewed certificate.
const renewBefore = 30 * 24 * time.Hour

func (g group) usesTLS() bool        { return g.Spec.TLS != "" && g.Spec.TLS != string(fleet.TLSOff) }
func (g group) clientSecret() string { return g.Name + "-tls" }
func (g group) selectsByPort() bool  { return g.certificates().SelectBy == "Port" }

func (g group) certificates() *v1alpha1.Certificates {
	return cmp.Or(g.Spec.Certificates, &v1alpha1.Certificates{})
}

// serviceNames returns the names by which pods can reach the group's Service.
func (g group) serviceNames() []string {
	return []string{g.Name, g.Name + "." + g.Namespace, g.host(), g.host() + "." + cmp.Or(g.ClusterDomain, "cluster.local")}
}

// ClusterDomain returns the cluster's domain from the resolv.conf of a pod in namespace, or "" if it has none.
func ClusterDomain(resolvConf, namespace string) string {
	for word := range strings.FieldsSeq(resolvConf) {
		if domain, found := strings.CutPrefix(word, namespace+".svc."); found {
			return strings.TrimSuffix(domain, ".")
		}
	}
	return ""
}

// suppliedCA validates the Secret with the proxies' certificate, and returns its CA if it has one.
func (p *pass) suppliedCA(ctx context.Context) ([]byte, error) {
	name, s := p.g.certificates().SecretName, corev1.Secret{}
	if name == "" {
		return nil, nil
	}
	if err := p.secrets.get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: name}, &s); err != nil {
		return nil, fmt.Errorf("spec.certificates.secretName: %w", err)
	}
	pair, err := tls.X509KeyPair(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey])
	if err == nil && time.Now().After(pair.Leaf.NotAfter) {
		err = fmt.Errorf("it expired at %s", pair.Leaf.NotAfter.Format(time.RFC3339))
	}
	if err != nil {
		err = fmt.Errorf("spec.certificates.secretName: the Secret %s has no valid certificate in tls.crt and tls.key: %w", name, err)
	}
	return s.Data[caFile], err
}

// publishCertificate keeps a valid client certificate and the current CAs in a Secret for applications. A problem with
// the proxies' certificate does not stop the renewal.
func (p *pass) publishCertificate(ctx context.Context) error {
	supplied, problem := p.suppliedCA(ctx)
	return errors.Join(problem, p.publishClientCertificate(ctx, supplied))
}

func (p *pass) publishClientCertificate(ctx context.Context, suppliedCA []byte) error {
	if !p.g.usesTLS() || !p.serving() ||
		p.isOpen(func(op fleet.Operation) bool { return op.Phase != fleet.OperationGrace && !op.Halted }) {
		return nil
	}
	trusted, listErr := security.TLSList(ctx, p.admin(nil), security.TLSListRequest{Group: p.g.Name}, admin.Unattended{})
	ca, caErr := security.ReadAuthority(ctx, p.fleet.target.Client, p.g.Name)
	want, found := &corev1.Secret{ObjectMeta: p.g.meta(p.g.clientSecret(), ""), Type: corev1.SecretTypeTLS}, corev1.Secret{}
	err := p.secrets.get(ctx, client.ObjectKeyFromObject(want), &found)
	if err == nil && !belongsTo(&found, p.g.Name) {
		return foreign("Secret", found.Name)
	}
	if err = cmp.Or(listErr, caErr, client.IgnoreNotFound(err)); err != nil {
		return err
	}
	cert, key := found.Data[corev1.TLSCertKey], found.Data[corev1.TLSPrivateKeyKey]
	if !slices.ContainsFunc(trusted.Clients, func(c fleet.ClientCertificate) bool {
		return c.PEM != "" && c.PEM == string(cert) && time.Until(c.Ends) > renewBefore
	}) {
		if cert, key, err = p.issueCertificate(ctx); err != nil {
			return err
		}
	}
	want.Data = map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: key, caFile: append([]byte(ca.Chain), suppliedCA...)}
	_, err = ensure(ctx, p, want)
	return err
}

func (p *pass) issueCertificate(ctx context.Context) (cert, key []byte, err error) {
	r := param.Defaults[security.TLSIssueRequest]()
	if r.Out, err = os.MkdirTemp("", "certificate-"); err != nil {
		return nil, nil, err
	}
	defer func() { _ = os.RemoveAll(r.Out) }()
	r.Group, r.Name = p.g.Name, "applications"
	if _, err := security.TLSIssue(ctx, p.admin(nil), r, admin.Unattended{}); err != nil {
		return nil, nil, err
	}
	p.started("IssueCertificate", "the issuing of a client certificate")
	if cert, err = os.ReadFile(filepath.Join(r.Out, "cert.pem")); err == nil {
		key, err = os.ReadFile(filepath.Join(r.Out, "key.pem"))
	}
	return cert, key, err
}
