// Package store keeps the records of each RedisGroup in a Secret, and serves them to its pods through the part of
// Consul's API that internal/dcs/devconsul implements.
//
// It is not a supported Go API.
package store

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
)

const (
	secretType = "redfleet.io/state"
	stateKey   = "state"
)

// Secret is a devconsul.Backend whose version is the Secret's resourceVersion. Client must not use a cache.
type Secret struct {
	Client client.Client
	Meta   metav1.ObjectMeta
}

// Load implements devconsul.Backend.
func (s Secret) Load(ctx context.Context) ([]byte, string, error) {
	var found corev1.Secret
	err := s.Client.Get(ctx, client.ObjectKey{Namespace: s.Meta.Namespace, Name: s.Meta.Name}, &found)
	if err == nil && found.Type != secretType {
		err = fmt.Errorf("Secret %s already exists and does not hold redfleet's records; use another name for the resource", s.Meta.Name)
	}
	if err != nil {
		return nil, "", client.IgnoreNotFound(err)
	}
	return found.Data[stateKey], found.ResourceVersion, nil
}

// Save implements devconsul.Backend.
func (s Secret) Save(ctx context.Context, data []byte, version string) (_ string, err error) {
	next := corev1.Secret{ObjectMeta: *s.Meta.DeepCopy(), Type: secretType, Data: map[string][]byte{stateKey: data}}
	if next.ResourceVersion = version; version == "" {
		err = s.Client.Create(ctx, &next)
	} else {
		err = s.Client.Update(ctx, &next)
	}
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) && version != "" {
		return "", devconsul.ErrConflict
	}
	return next.ResourceVersion, err
}
