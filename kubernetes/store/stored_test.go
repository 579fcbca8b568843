package store

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// storedSecrets is a client that can only get these Secrets.
type storedSecrets struct {
	client.Client
	byName map[string]*corev1.Secret
}

func (s storedSecrets) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	s.byName[key.Name].DeepCopyInto(into.(*corev1.Secret))
	return nil
}

// TestSecretsOfReleases checks that the Secrets of every release are accepted as they are. Package e2e/stored opens
// their content.
func TestSecretsOfReleases(t *testing.T) {
	files, _ := filepath.Glob("../../e2e/stored/testdata/*/secrets.json")
	if len(files) == 0 {
		t.Fatal("there are no fixtures")
	}
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			var api storedSecrets
			errtest.Must(t, json.Unmarshal(errtest.Value(os.ReadFile(file)), &api.byName))

			state := api.byName["shop-state"]
			data, version, err := Secret{Client: api, Meta: state.ObjectMeta}.Load(t.Context())
			if err != nil || version == "" || len(data) == 0 || !bytes.Equal(data, state.Data["state"]) {
				t.Errorf("the state is read as %d bytes of version %q: %v", len(data), version, err)
			}

			const host = "redfleet-operator.redfleet.svc"
			pair, ca, err := Certificate(t.Context(), api, client.ObjectKey{Namespace: "redfleet", Name: "gateway"}, host)
			errtest.Must(t, err)
			errtest.Must(t, pair.Leaf.VerifyHostname(host))
			if !bytes.Equal(ca, api.byName["gateway"].Data[corev1.TLSCertKey]) {
				t.Error("the gateway's CA is not the one that the pods trust")
			}
		})
	}
}
