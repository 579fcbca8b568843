package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// secrets reads Secrets on demand and again after a change, so that the operator holds only those that it uses.
type secrets struct {
	cached, live client.Client
	// read maps a client.ObjectKey to its *corev1.Secret.
	read sync.Map
}

func (s *secrets) get(ctx context.Context, id client.ObjectKey, into *corev1.Secret) error {
	current := metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}}
	if known, ok := s.read.Load(id); ok && s.cached.Get(ctx, id, &current) == nil && current.ResourceVersion == known.(*corev1.Secret).ResourceVersion {
		known.(*corev1.Secret).DeepCopyInto(into)
		return nil
	}
	s.read.Delete(id)
	if err := s.live.Get(ctx, id, into); err != nil {
		return err
	}
	s.read.Store(id, into.DeepCopy())
	return nil
}

// ensureKey returns the fleet key, which it generates for a new group.
func (p *pass) ensureKey(ctx context.Context) (key secret.Key, err error) {
	var found corev1.Secret
	name := p.g.keySecret()
	switch err = p.secrets.get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: name}, &found); {
	case apierrors.IsNotFound(err):
		key, err = p.generateKey(ctx)
	case err == nil:
		key, err = secret.ParseKey("Secret "+name, found.Data[fleetKeyFile])
		if err == nil && found.Labels[labelInstance] == "" { // a user has restored the key
			adopted := found.DeepCopy()
			adopted.Labels = labels.Merge(found.Labels, p.g.labels(""))
			err = p.live.Patch(ctx, adopted, client.MergeFrom(&found))
			p.secrets.read.Delete(client.ObjectKeyFromObject(adopted))
		}
	}
	if err != nil {
		return key, err
	}
	proxyKey, err := key.OfProxy([]string{p.g.Name})
	if err == nil {
		_, err = ensure(ctx, p, &corev1.Secret{ObjectMeta: p.g.retainedMeta(name),
			Data: map[string][]byte{fleetKeyFile: key.FileContent(), proxyKeyFile: proxyKey.FileContent(), caFile: p.ca}})
	}
	return key, err
}

// generateKey returns a new key, unless pods, records or a backup need the missing one.
func (p *pass) generateKey(ctx context.Context) (secret.Key, error) {
	err := p.live.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: p.g.Name + "-state"}, &corev1.Secret{})
	if client.IgnoreNotFound(err) != nil {
		return secret.Key{}, err
	}
	if i := p.g.Spec.Init; err == nil || p.g.Status.Initialized || i != nil && i.Restore != nil && cmp.Or(i.Restore.Of, p.g.Name) == p.g.Name {
		return secret.Key{}, fmt.Errorf("Secret %s is missing, and the group's records and backups cannot be decrypted without it; "+
			"restore it with: kubectl create secret generic %[1]s --from-file=%s. If it is lost, see \"Start from volumes "+
			"alone\" in the Kubernetes guide", p.g.keySecret(), fleetKeyFile)
	}
	key, err := secret.GenerateKey()
	return key.ForFleet(p.g.Name), err
}

// readPasswords returns the passwords in the user's own Secrets, by passwordPath.
func (p *pass) readPasswords(ctx context.Context) (map[string]string, error) {
	passwords, all := map[string]string{}, p.g.passwordSecrets()
	for _, user := range slices.Sorted(maps.Keys(all)) {
		from, field := all[user], "spec.passwordSecret"
		if from == nil {
			continue
		}
		if user != "" {
			field = "spec.users[" + user + "].passwordSecret"
		}
		var s corev1.Secret
		err := p.secrets.get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: from.Name}, &s)
		if client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		if _, found := s.Data[from.Key]; !found {
			return nil, invalid(fmt.Sprintf("%s: there is no Secret %s with the key %s", field, from.Name, from.Key))
		}
		password, err := secret.Files(func(string) ([]byte, error) { return s.Data[from.Key], nil }).Password("Secret " + from.Name)
		if err != nil {
			return nil, invalid(field + ": " + err.Error())
		}
		passwords[passwordPath(user)] = password.Reveal()
	}
	return passwords, nil
}

// currentPasswords returns the passwords that all servers accept, by passwordPath. It lacks those not yet in use.
func (p *pass) currentPasswords(ctx context.Context) map[string]string {
	passwords := map[string]string{}
	for user := range p.g.passwordSecrets() {
		if password, _, err := security.Password(ctx, p.admin(nil).Begin("apply", admin.Unattended{}), p.g.Name, user); err == nil {
			passwords[passwordPath(user)] = password.Reveal()
		}
	}
	return passwords
}

// rotatePasswords starts a rotation for each password whose Secret has changed.
func (p *pass) rotatePasswords(ctx context.Context) error {
	for _, user := range slices.Sorted(maps.Keys(p.g.passwordSecrets())) {
		path := passwordPath(user)
		if want, now := p.passwords[path], p.current[path]; want == "" || now == "" || want == now || !p.serving() {
			continue
		}
		if p.isOpen(func(op fleet.Operation) bool { return op.Rotates() && op.Rotation.User == user }) {
			p.background = append(p.background, "waiting for the previous rotation of a password to finish")
			continue
		}
		r := param.Defaults[security.CredentialsRotateRequest]()
		r.Group = p.g.Name
		r.User = user
		r.Grace = duration(p.g.Spec.PasswordGrace)
		r.PasswordFile = path
		r.Yes = true
		if _, err := security.CredentialsRotate(ctx, p.admin(p.passwords), r, admin.Unattended{}); err != nil {
			return err
		}
		p.started("RotatePassword", "the rotation of a password")
	}
	return nil
}
