package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// serviceClient may have the external Service, and fails at the first step of applying one.
type serviceClient struct {
	client.Client
	exists bool
}

func (c serviceClient) Get(_ context.Context, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
	if c.exists {
		return nil
	}
	return apierrors.NewNotFound(corev1.Resource("services"), key.Name)
}

func (serviceClient) GroupVersionKindFor(runtime.Object) (schema.GroupVersionKind, error) {
	return schema.GroupVersionKind{}, errors.New("applied")
}

func TestNoNewServiceExposesPlaintext(t *testing.T) {
	const applied, refused = "spec.external: applied", "external.allowPlaintext"
	for name, c := range map[string]struct {
		spec            string
		stage           fleet.TLSMode
		exists, hadHost bool
		want            string
	}{
		"plaintext":          {spec: "external: {}", want: refused},
		"both":               {spec: "tls: both, external: {}", want: refused},
		"all addresses":      {spec: "external: {sourceRanges: [10.0.0.0/8, '::/0']}", want: refused},
		"restricted":         {spec: "external: {sourceRanges: [10.0.0.0/8]}", want: applied},
		"allowed":            {spec: "external: {allowPlaintext: true}", want: applied},
		"TLS":                {spec: "tls: 'on', external: {}", stage: fleet.TLSMode{Stage: fleet.TLSOn}, want: applied},
		"changing to TLS":    {spec: "tls: 'on', external: {}", want: "waiting for the proxies to refuse plaintext"},
		"an older Service":   {spec: "external: {}", exists: true, want: applied},
		"that one, replaced": {spec: "external: {}", hadHost: true, want: applied},
	} {
		p := &pass{operator: &operator{live: serviceClient{exists: c.exists}}, g: parse(t, c.spec)}
		p.state.Groups = map[string]fleet.Group{p.g.Name: {Phase: fleet.PhaseServing, TLS: c.stage}}
		if c.hadHost {
			p.g.Status.External = &v1alpha1.ExternalStatus{Host: "192.0.2.9"}
		}
		if err := p.expose(t.Context()); !strings.Contains(fmt.Sprint(err, p.waits), c.want) {
			t.Errorf("%s: got %v and %q, want %s", name, err, p.waits, c.want)
		}
	}
}
