package operator

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
)

// renewBefore is how long applications have to load a renewed certificate.
const renewBefore = 30 * 24 * time.Hour

// publishCertificate keeps a valid client certificate and the current CA in a Secret for applications.
func (p *pass) publishCertificate(ctx context.Context) error {
	if p.g.Spec.TLS == "" || p.g.Spec.TLS == string(fleet.TLSOff) || !p.serving() ||
		p.isOpen(func(r fleet.Operation) bool { return r.Phase != fleet.OperationGrace && !r.Halted }) {
		return nil
	}
	trusted, listErr := p.admin(nil).TLSList(ctx, admin.TLSListRequest{Group: p.g.Name}, admin.Unattended{})
	ca, caErr := admin.ReadAuthority(ctx, p.fleet.target.Client, p.g.Name)
	want, found := &corev1.Secret{ObjectMeta: p.g.meta(p.g.Name+"-tls", ""), Type: corev1.SecretTypeTLS}, corev1.Secret{}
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
	want.Data = map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: key, caFile: []byte(ca.Chain)}
	_, err = ensure(ctx, p.operator, want)
	return err
}

func (p *pass) issueCertificate(ctx context.Context) (cert, key []byte, err error) {
	r := param.Defaults[admin.TLSIssueRequest]()
	if r.Out, err = os.MkdirTemp("", "certificate-"); err != nil {
		return nil, nil, err
	}
	defer func() { _ = os.RemoveAll(r.Out) }()
	r.Group, r.Name = p.g.Name, "applications"
	if _, err := p.admin(nil).TLSIssue(ctx, r, admin.Unattended{}); err != nil {
		return nil, nil, err
	}
	p.started("IssueCertificate", "the issuing of a client certificate")
	if cert, err = os.ReadFile(filepath.Join(r.Out, "cert.pem")); err == nil {
		key, err = os.ReadFile(filepath.Join(r.Out, "key.pem"))
	}
	return cert, key, err
}
