package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	componentExternal = "external"
	// The names of the proxies' ports for outside clients. Their numbers are those that the clients dial, and are known
	// only once the Service exists.
	externalPort     = "external"
	externalReadPort = "external-read"
)

// externalService returns the Service for clients outside the cluster. It leads to separate ports, by which the proxies
// know which addresses a client can reach.
func (g group) externalService() *corev1.Service {
	e, s := g.Spec.External, g.clientService()
	s.ObjectMeta = g.meta(g.Name+"-external", componentExternal)
	s.Annotations = maps.Clone(e.Annotations)
	s.Spec.Type = e.Type
	s.Spec.LoadBalancerSourceRanges = e.SourceRanges
	s.Spec.LoadBalancerClass = e.LoadBalancerClass
	s.Spec.Ports = []corev1.ServicePort{
		{Name: "redis", Port: redisPort, NodePort: e.NodePort, TargetPort: intstr.FromString(externalPort), Protocol: corev1.ProtocolTCP},
		{Name: "read", Port: readPort, NodePort: e.ReadNodePort, TargetPort: intstr.FromString(externalReadPort), Protocol: corev1.ProtocolTCP}}
	return s
}

// externalAddress returns where clients reach the Service, or nil if that is not yet known.
func (g group) externalAddress(s *corev1.Service) *v1alpha1.ExternalStatus {
	a := v1alpha1.ExternalStatus{Host: g.Spec.External.Host, Port: redisPort, ReadPort: readPort}
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		a.Host = cmp.Or(a.Host, ingress.Hostname, ingress.IP)
	}
	if s.Spec.Type == corev1.ServiceTypeNodePort {
		ports := map[int32]int32{}
		for _, p := range s.Spec.Ports {
			ports[p.Port] = p.NodePort
		}
		a.Port, a.ReadPort = ports[redisPort], ports[readPort]
	}
	if a.Host == "" {
		return nil
	}
	return &a
}

// exposesPlaintext reports whether the Service would accept plaintext from any address, without the resource allowing that.
func (g group) exposesPlaintext(tlsOnly bool) bool {
	e := g.Spec.External
	unrestricted := len(e.SourceRanges) == 0 ||
		slices.ContainsFunc(e.SourceRanges, func(r string) bool { return strings.HasSuffix(strings.TrimSpace(r), "/0") })
	return unrestricted && !tlsOnly && !e.AllowPlaintext
}

// expose maintains the Service for outside clients, and records its address in the status. The CRD's rule sees only the
// resource, whose tls takes a while to apply, and Helm does not upgrade a CRD.
func (p *pass) expose(ctx context.Context) error {
	if p.g.Spec.External == nil {
		p.g.Status.External = nil
		return p.prune(ctx, &corev1.ServiceList{}, componentExternal)
	}
	want := p.g.externalService()
	if p.g.exposesPlaintext(p.tlsOnly()) && p.g.Status.External == nil { // a Service that exists may have clients
		switch err := p.live.Get(ctx, client.ObjectKeyFromObject(want), &corev1.Service{}); {
		case client.IgnoreNotFound(err) != nil:
			return err
		case err == nil:
		case p.g.Spec.TLS == string(fleet.TLSOn):
			p.waitFor("the proxies to refuse plaintext before the Service " + want.Name + " is created")
			return nil
		default:
			return invalid(`spec.external: the Service would accept passwords and data in plaintext from anywhere; ` +
				`set tls to "on", restrict external.sourceRanges, or set external.allowPlaintext to true`)
		}
	}
	s, err := ensure(ctx, p, want)
	if err != nil { // the previous address remains valid
		return fmt.Errorf("spec.external: %w", err)
	}
	p.g.Status.External = p.g.externalAddress(s)
	if p.g.Status.External == nil {
		p.waitFor("a load balancer to give the Service " + s.Name + " an address")
	}
	return nil
}
