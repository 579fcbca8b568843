package operator

import (
	"context"
	"errors"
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

// publishCertificate keeps a valid client certificate in a Secret for applications.
func (p *pass) publishCertificate(ctx context.Context) error {
	if p.g.Spec.TLS == "" || p.g.Spec.TLS == string(fleet.TLSOff) || !p.serving() ||
		p.isOpen(func(r fleet.Operation) bool { return r.Phase != fleet.OperationGrace }) {
		return nil
	}
	trusted, err := p.admin(nil).TLSList(ctx, admin.TLSListRequest{Group: p.g.Name}, admin.Unattended{})
	if err != nil {
		return err
	}
	want, found := &corev1.Secret{ObjectMeta: p.g.meta(p.g.Name+"-tls", ""), Type: corev1.SecretTypeTLS, Data: map[string][]byte{}}, corev1.Secret{}
	if err := p.secrets.get(ctx, client.ObjectKeyFromObject(want), &found); client.IgnoreNotFound(err) != nil {
		return err
	} else if err == nil && !belongsTo(&found, p.g.Name) {
		return foreign("Secret", found.Name)
	}
	if slices.ContainsFunc(trusted.Clients, func(c fleet.ClientCertificate) bool {
		return c.PEM != "" && c.PEM == string(found.Data[corev1.TLSCertKey]) && time.Until(c.Ends) > renewBefore
	}) {
		return nil
	}
	r := param.Defaults[admin.TLSIssueRequest]()
	if r.Out, err = os.MkdirTemp("", "certificate-"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(r.Out) }()
	r.Group, r.Name = p.g.Name, "applications"
	if _, err := p.admin(nil).TLSIssue(ctx, r, admin.Unattended{}); err != nil {
		return err
	}
	p.started("IssueCertificate", "the issuing of a client certificate")
	for key, file := range map[string]string{corev1.TLSCertKey: "cert.pem", corev1.TLSPrivateKeyKey: "key.pem", caFile: "ca.pem"} {
		text, readErr := os.ReadFile(filepath.Join(r.Out, file))
		want.Data[key], err = text, errors.Join(err, readErr)
	}
	if err == nil {
		_, err = ensure(ctx, p.operator, want)
	}
	return err
}
