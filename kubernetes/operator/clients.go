package operator

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// readPort is the port of the Services that leads to replicas.
const readPort = 6380

// clientService returns the Service in front of the proxies. It also has the proxies' own ports, which they announce
// together with its name, in redfleet url and in their notices to clients.
func (g group) clientService() *corev1.Service {
	selector := g.labels(componentProxy)
	selector[labelReachable] = "true"
	return &corev1.Service{ObjectMeta: g.meta(g.Name, componentProxy), Spec: corev1.ServiceSpec{
		Selector: selector, Ports: []corev1.ServicePort{port("redis", redisPort, 7379), port("read", readPort, 8379),
			port("proxy", 7379, 7379), port("proxy-read", 8379, 8379)},
		TrafficDistribution: g.Spec.TrafficDistribution}}
}

// proxyDeployment returns the proxies behind the Service with this address. They refuse plaintext if tlsOnly is set.
func (g group) proxyDeployment(service string, tlsOnly bool) (*appsv1.Deployment, error) {
	ports := []corev1.ContainerPort{{Name: "metrics", ContainerPort: proxyHTTPPort}}
	if e := g.Status.External; e != nil {
		ports = append(ports, corev1.ContainerPort{Name: externalPort, ContainerPort: e.Port},
			corev1.ContainerPort{Name: externalReadPort, ContainerPort: e.ReadPort})
	}
	t := g.pod(componentProxy, proxyKeyFile, corev1.Container{
		Name: "proxy", Image: g.Image, Args: []string{"run", "proxy", "--route", "/etc/redfleet/routes/" + g.Name},
		Env:            []corev1.EnvVar{fromField("REDFLEET_NAME", "metadata.name"), fromField("REDFLEET_ADDRESS", "status.podIP")},
		Ports:          ports,
		ReadinessProbe: probe("/ready", proxyHTTPPort, 1, 5),
		Resources:      g.proxyResources(),
		// New connections arrive until every node has removed the pod from the Service.
		Lifecycle: &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 3}}},
	}, g.proxySettings(service, tlsOnly))
	spread(&t, fullWeight)
	t.Labels[labelReachable] = "true"
	route := secretFiles(g.routeSecret(), corev1.KeyToPath{Key: g.routeFile(), Path: "routes/" + g.Name})
	route.Optional = new(true)
	addFiles(&t, route)
	if name := g.certificates().SecretName; name != "" {
		addFiles(&t, secretFiles(name, corev1.KeyToPath{Key: corev1.TLSCertKey, Path: corev1.TLSCertKey},
			corev1.KeyToPath{Key: corev1.TLSPrivateKeyKey, Path: corev1.TLSPrivateKeyKey}))
	}
	err := merge(&t, g.Spec.ProxyTemplate, "spec.proxyTemplate")
	return &appsv1.Deployment{ObjectMeta: g.meta(g.Name+"-proxy", componentProxy), Spec: appsv1.DeploymentSpec{
			Replicas: new(g.Spec.Proxies), Selector: &metav1.LabelSelector{MatchLabels: g.labels(componentProxy)}, Template: t}},
		cmp.Or(err, g.validateClients())
}

func (g group) proxyResources() corev1.ResourceRequirements {
	return *cmp.Or(g.Spec.ProxyResources, &corev1.ResourceRequirements{Requests: corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("32Mi")}})
}

// proxySettings returns the proxies' environment.
func (g group) proxySettings(service string, tlsOnly bool) map[string]string {
	c := g.certificates()
	env := map[string]string{"REDFLEET_BIND": anyAddress(service), "REDFLEET_HOSTNAME": g.host(), "REDFLEET_STATE_DIR": "/tmp/state",
		"REDFLEET_IN_DOUBT": "close", "REDFLEET_TLS_NAMES": strings.Join(append(g.serviceNames(), c.Names...), ",")}
	if tlsOnly {
		env["REDFLEET_TLS"] = "on"
	}
	if g.Spec.PreferLocalReads { // the route has each proxy's zone
		env["REDFLEET_PREFER_LOCAL_READS"] = "true"
	}
	awaitsExternalPorts := g.selectsByPort() && g.Status.External == nil
	if c.SecretName != "" && !awaitsExternalPorts {
		env["REDFLEET_TLS_CERT_FILE"], env["REDFLEET_TLS_KEY_FILE"] = "/etc/redfleet/"+corev1.TLSCertKey, "/etc/redfleet/"+corev1.TLSPrivateKeyKey
		if g.selectsByPort() {
			env["REDFLEET_TLS_CERT_BALANCER_ONLY"] = "true"
		}
	}
	if c.ClientAuth == "Optional" {
		env["REDFLEET_OPTIONAL_CLIENT_CERTS"] = "true"
	}
	if e := g.Status.External; e != nil {
		env["REDFLEET_GROUPS"], env["REDFLEET_BALANCER_HOST"] = g.Name, e.Host
		env["REDFLEET_BALANCER_PORT"], env["REDFLEET_BALANCER_READ_PORT"] = fmt.Sprint(e.Port), fmt.Sprint(e.ReadPort)
	}
	// One slow client must not get the proxy killed. The garbage collector can double what the buffers hold.
	defaults, limits := specfile.ProxyConfig{}.WithDefaults(), g.proxyResources().Limits
	if buffers := int(limits.Memory().Value() >> 20 / 4); buffers > 0 && buffers < defaults.GroupBufferMB {
		env["REDFLEET_GROUP_BUFFER_MB"], env["REDFLEET_CLIENT_BUFFER_MB"] = fmt.Sprint(buffers), fmt.Sprint(min(buffers, defaults.ClientBufferMB))
	}
	return env
}

// validateClients checks the fields with which a proxy would fail to start, or that would have no effect.
func (g group) validateClients() error {
	if e := g.Spec.External; e != nil && e.Host != "" && (!fleet.CertifiableHost(e.Host) || strings.HasPrefix(e.Host, "*")) {
		return invalid(fmt.Sprintf("spec.external.host: %q is not a host name or an IP address", e.Host))
	}
	for _, name := range g.certificates().Names {
		if !fleet.CertifiableHost(name) {
			return invalid(fmt.Sprintf("spec.certificates.names: %q is not a host name, a wildcard name or an IP address", name))
		}
	}
	switch {
	case g.Spec.Certificates != nil && !g.usesTLS():
		return invalid(`spec.certificates: the group does not use TLS; set tls to "both" or "on"`)
	case g.certificates().SecretName == g.clientSecret():
		return invalid("spec.certificates.secretName: " + g.clientSecret() + " is the Secret for applications; choose another name")
	case g.selectsByPort() && (g.certificates().SecretName == "" || g.Spec.External == nil):
		return invalid("spec.certificates.selectBy: Port presents your certificate only to outside clients; " +
			"set both certificates.secretName and external, or remove selectBy")
	}
	return nil
}

// publishConnection writes the Secret for applications.
func (p *pass) publishConnection(ctx context.Context) error {
	password := p.current[passwordPath("")]
	if password == "" {
		return nil
	}
	data := map[string][]byte{"password": []byte(password)}
	addAddress := func(prefix, host, port string) {
		uri := url.URL{Scheme: "redis", User: url.UserPassword("default", password), Host: net.JoinHostPort(host, port)}
		if p.tlsOnly() {
			uri.Scheme = "rediss"
		}
		data[prefix+"host"], data[prefix+"port"], data[prefix+"uri"] = []byte(host), []byte(port), []byte(uri.String())
	}
	addAddress("", p.g.host(), fmt.Sprint(redisPort))
	if e := p.g.Status.External; e != nil {
		addAddress("external-", e.Host, fmt.Sprint(e.Port))
	}
	for _, u := range p.g.Spec.Users {
		if own := p.current[passwordPath(u.Name)]; own != "" {
			data["password."+u.Name] = []byte(own)
		}
	}
	secret := &corev1.Secret{ObjectMeta: p.g.meta(p.g.Name, ""), Data: data}
	// In another namespace, a copy would lead applications to the original until it is rewritten.
	secret.Labels["velero.io/exclude-from-backup"] = "true"
	_, err := ensure(ctx, p, secret)
	return err
}
