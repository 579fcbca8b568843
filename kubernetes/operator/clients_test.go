package operator

import (
	"fmt"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestClusterDomain(t *testing.T) {
	for text, want := range map[string]string{
		"search svc.svc.k8s.example. svc.k8s.example. k8s.example.\nnameserver 192.0.2.10\n": "shop.apps.svc.k8s.example",
		"nameserver 192.0.2.10\n": "shop.apps.svc.cluster.local",
	} {
		g := parse(t, "")
		g.ClusterDomain = ClusterDomain(text, "svc")
		if got := g.proxySettings("", false)["REDFLEET_TLS_NAMES"]; got != "shop,shop.apps,shop.apps.svc,"+want {
			t.Errorf("%q: got %s", text, got)
		}
	}
}

func TestExternalAddress(t *testing.T) {
	for _, c := range []struct {
		external, want string
		ingress        []corev1.LoadBalancerIngress
	}{
		{"type: LoadBalancer", "<nil>", nil},
		{"type: LoadBalancer", "&{192.0.2.9 6379 6380}", []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}, {IP: "192.0.2.8"}}},
		{"type: LoadBalancer", "&{lb.example 6379 6380}", []corev1.LoadBalancerIngress{{Hostname: "lb.example"}}},
		{"type: LoadBalancer, host: own.example, nodePort: 30001", "&{own.example 6379 6380}", []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}}},
		{"type: NodePort, host: n1.example, nodePort: 30001, readNodePort: 30002", "&{n1.example 30001 30002}", nil},
	} {
		g := parse(t, "external: {"+c.external+"}")
		s := g.externalService()
		s.Status.LoadBalancer.Ingress = c.ingress
		if g.Status.External = g.externalAddress(s); fmt.Sprint(g.Status.External) != c.want {
			t.Errorf("%s: got %v, want %s", c.external, g.Status.External, c.want)
		}
	}
}

func TestInvalidClientFields(t *testing.T) {
	for spec, want := range map[string]string{
		"external: {host: 'redis.example:6379'}":          "spec.external.host: ",
		"external: {host: '*.example'}":                   "spec.external.host: ",
		"tls: both, certificates: {names: ['a,b']}":       "spec.certificates.names: ",
		"certificates: {clientAuth: Optional}":            "spec.certificates: ",
		"tls: both, certificates: {secretName: shop-tls}": "spec.certificates.secretName: ",
		"tls: both, certificates: {names: ['*.example']}": "<nil>",

		"tls: both, certificates: {selectBy: Port, secretName: a}": "spec.certificates.selectBy: ",
		"tls: both, certificates: {selectBy: Port}, external: {}":  "spec.certificates.selectBy: ",
	} {
		if err := parse(t, spec).validate(); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", spec, err, want)
		}
	}
}

func TestCertificateSelection(t *testing.T) {
	for _, c := range []struct {
		fields           string
		supplied, byPort bool
	}{
		{"certificates: {secretName: a}, external: {host: a.example}", true, false},
		{"certificates: {secretName: a, selectBy: ServerName}, external: {}", true, false},
		{"certificates: {secretName: a, selectBy: Port}, external: {host: a.example}", true, true},
		{"certificates: {secretName: a, selectBy: Port}, external: {}", false, false}, // no address yet
	} {
		g := parse(t, "tls: both, "+c.fields)
		g.Status.External = g.externalAddress(g.externalService())
		env := g.proxySettings("192.0.2.1", false)
		env["REDFLEET_FLEET"], env["REDFLEET_NAME"], env["REDFLEET_ADDRESS"] = "shop", "p", "192.0.2.2"
		if env["REDFLEET_TLS_KEY_FILE"] != "" { // the file must exist
			env["REDFLEET_TLS_KEY_FILE"] = t.TempDir() + "/tls.key"
			errtest.Must(t, os.WriteFile(env["REDFLEET_TLS_KEY_FILE"], []byte("key"), 0o600))
		}
		got, err := specfile.Source{Getenv: func(name string) string { return env[name] }}.Proxy("")
		if err != nil || (got.TLSCertFile != "") != c.supplied || got.TLSCertBalancerOnly != c.byPort {
			t.Errorf("%s: got %+v and %v", c.fields, got, err)
		}
	}
}

func TestProxyBuffersFitTheMemoryLimit(t *testing.T) {
	for resources, want := range map[string][2]int{
		"":                        {1024, 128},
		"limits: {memory: 128Mi}": {32, 32},
		"limits: {memory: 1Gi}":   {256, 128},
		"limits: {memory: 16Gi}":  {1024, 128},
	} {
		env := parse(t, "proxyResources: {"+resources+"}").proxySettings("192.0.2.1", false)
		env["REDFLEET_FLEET"], env["REDFLEET_NAME"], env["REDFLEET_ADDRESS"] = "shop", "p", "192.0.2.2"
		c, err := specfile.Source{Getenv: func(name string) string { return env[name] }}.Proxy("")
		if got := [2]int{c.GroupBufferMB, c.ClientBufferMB}; err != nil || got != want {
			t.Errorf("%s: got %v and %v, want %v", resources, got, err, want)
		}
	}
}
