// Package store keeps the records of each RedisGroup in a Secret, and serves them to its pods through the part of
// Consul's API that internal/dcs/devconsul implements.
package store

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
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

// Save implements devconsul.Backend. It keeps the labels and annotations that others have added.
func (s Secret) Save(ctx context.Context, data []byte, version string) (_ string, err error) {
	next := corev1.Secret{ObjectMeta: *s.Meta.DeepCopy(), Type: secretType, Data: map[string][]byte{stateKey: data}}
	next.ResourceVersion = version
	if version == "" {
		err = s.Client.Create(ctx, &next)
	} else {
		metadata := map[string]any{"resourceVersion": version, "ownerReferences": next.OwnerReferences,
			"labels": labels.Merge(nil, next.Labels), "annotations": labels.Merge(nil, next.Annotations)} // null would delete all
		patch, _ := json.Marshal(map[string]any{"metadata": metadata, "data": next.Data}) // cannot fail
		err = s.Client.Patch(ctx, &next, client.RawPatch(types.MergePatchType, patch))
	}
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) && version != "" {
		return "", devconsul.ErrConflict
	}
	return next.ResourceVersion, err
}
