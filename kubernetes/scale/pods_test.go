//go:build e2e

package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/harness/modelnode"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
	"github.com/redfleet/redfleet/kubernetes/store"
)

const members, proxies = 3, 2

// model stands in for Kubernetes' controllers and kubelets. It runs the pods in this process: members with a real
// agent and a simulated Redis and Sentinel, and proxies that only make a real one's requests to the store.
type model struct {
	*cluster
	log *logrus.Logger
	// forming and resting limit the polls of the agents of new and of ready groups.
	forming, resting *time.Ticker
	// running has the pods' goroutines.
	running sync.WaitGroup
}

// group is a resource and its modelled members.
type group struct {
	v1alpha1.RedisGroup
	number int
	nodes  [members]*modelnode.Node
	// stop ends a member's agent.
	stop [members]context.CancelFunc
}

// pod is a pod object with the files of its projected volume.
type pod struct {
	ip, dir string
	consul  specfile.ConsulConfig
}

// create creates the resource, runs its pods until ctx is done, and waits until it is ready.
func (m *model) create(ctx context.Context, g *group) error {
	g.Spec.Durability = string(fleet.Fast) // the modelled proxies cannot serve a synchronous group
	if err := m.Create(ctx, &g.RedisGroup); err != nil {
		return err
	}
	world := modelnode.NewWorld(g.number)
	m.running.Go(func() { world.Run(ctx) })
	for n := range members {
		name, set, service := fmt.Sprint(g.Name, "-", n), &appsv1.StatefulSet{}, &corev1.Service{}
		if err := errors.Join(m.awaitObject(ctx, g.Namespace, name, set), m.awaitObject(ctx, g.Namespace, name, service)); err != nil {
			return err
		}
		set.Spec.Template.Spec.Volumes = append(set.Spec.Template.Spec.Volumes, corev1.Volume{Name: "data"})
		p, err := m.createPod(ctx, g, n, name+"-0", set.Spec.Template)
		if err != nil {
			return err
		}
		config := specfile.AgentConfig{Fleet: g.Name, Node: name, Address: service.Spec.ClusterIP, HTTP: p.ip + ":6480",
			KeyFile: filepath.Join(p.dir, "fleet.key"), DataDir: p.dir, StateDir: filepath.Join(p.dir, "state"),
			Supervisor: specfile.SupervisorContainer, Consul: p.consul}
		g.nodes[n] = modelnode.New(world, config.Address)
		g.nodes[n].Turns.Store(m.forming)
		g.stop[n] = m.runContainer(ctx, name, func(ctx context.Context, log logrus.FieldLogger) error {
			return agent.Run(ctx, agent.Options{Config: config.WithDefaults(), Log: log, Outside: g.nodes[n].Outside()})
		})
	}
	if err := m.createProxies(ctx, g); err != nil {
		return err
	}
	return await(ctx, time.Second, func() error { return m.checkSettled(ctx, g) })
}

// checkSettled returns an error unless the group is ready and matches its spec.
func (m *model) checkSettled(ctx context.Context, g *group) error {
	if err := m.Get(ctx, client.ObjectKeyFromObject(g), &g.RedisGroup); err != nil {
		return err
	}
	if c := g.Status.Conditions; !meta.IsStatusConditionTrue(c, v1alpha1.Ready) ||
		!meta.IsStatusConditionFalse(c, v1alpha1.Progressing) || c[0].ObservedGeneration != g.Generation {
		return fmt.Errorf("%s/%s has the conditions %+v", g.Namespace, g.Name, c)
	}
	return nil
}

func (m *model) createProxies(ctx context.Context, g *group) error {
	var d appsv1.Deployment
	if err := m.awaitObject(ctx, g.Namespace, g.Name+"-proxy", &d); err != nil {
		return err
	}
	for n := range proxies {
		name := fmt.Sprint(d.Name, "-", n)
		p, err := m.createPod(ctx, g, members+n, name, d.Spec.Template)
		if err != nil {
			return err
		}
		m.runContainer(ctx, name, func(ctx context.Context, _ logrus.FieldLogger) error { return runProxy(ctx, g.Name, name, p) })
	}
	d.Status = appsv1.DeploymentStatus{ObservedGeneration: d.Generation, Replicas: proxies, UpdatedReplicas: proxies, ReadyReplicas: proxies}
	return m.Status().Update(ctx, &d)
}

// createPod creates the group's nth pod, which is ready immediately.
func (m *model) createPod(ctx context.Context, g *group, n int, name string, from corev1.PodTemplateSpec) (p pod, err error) {
	object, key := &corev1.Pod{ObjectMeta: from.ObjectMeta, Spec: from.Spec}, &corev1.Secret{}
	object.Namespace, object.Name = g.Namespace, name
	if err := errors.Join(m.Create(ctx, object), m.awaitObject(ctx, g.Namespace, g.Name+"-key", key)); err != nil {
		return p, err
	}
	token, err := m.token(ctx, g.Namespace, from.Spec.ServiceAccountName, authenticationv1.TokenRequestSpec{
		Audiences:      []string{store.Audience},
		BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: name}})
	if err != nil {
		return p, err
	}
	p.ip = fmt.Sprintf("198.19.%d.%d", g.number, n+1)
	p.dir = filepath.Join(m.dir, p.ip)
	p.consul = specfile.ConsulConfig{Address: "https://" + storeAddress,
		CAFile: filepath.Join(p.dir, "ca.crt"), TokenFile: filepath.Join(p.dir, "token")}
	key.Data["token"], err = []byte(token), os.Mkdir(p.dir, 0o700)
	for file, content := range key.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(p.dir, file), content, 0o600))
	}
	object.Status.Phase, object.Status.PodIP = corev1.PodRunning, p.ip
	object.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	return p, errors.Join(err, m.Status().Update(ctx, object))
}

// runContainer runs a pod's daemon, and restarts it after an error.
func (m *model) runContainer(ctx context.Context, name string, daemon func(context.Context, logrus.FieldLogger) error) context.CancelFunc {
	ctx, stop := context.WithCancel(ctx)
	m.running.Go(func() {
		for log := m.log.WithField("pod", name); ctx.Err() == nil; _ = ctxtime.Sleep(ctx, time.Second) {
			if err := daemon(ctx, log); ctx.Err() == nil {
				log.WithError(err).Error("the container exited")
			}
		}
	})
	return stop
}

// runProxy keeps a proxy's watches, session, report, services and readiness endpoint.
func runProxy(ctx context.Context, group, name string, p pod) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", p.ip+":6481")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadTimeout: timeout}
	server.SetKeepAlivesEnabled(false)
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close() }()
	access := p.consul.Options()
	access.AnyServer = true
	c, err := consul.New(access)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	keys := fleet.KeysOf(group)
	for _, prefix := range []string{keys.Routes(), keys.Proxies()} {
		go func() { _ = c.WatchPrefix(ctx, prefix, func([]consul.Entry) {}, prefix) }()
	}
	for _, port := range []int{7379, 8379} {
		service := fleet.ProxyService(group)
		err = errors.Join(err, c.Register(ctx, consul.Service{
			ID: fmt.Sprint(service, "-", name, "-", port), Name: service, Addr: fleet.Addr{Host: p.ip, Port: port},
			Check: &consul.Check{HTTP: "http://" + p.ip + ":6481/ready/" + group, Interval: 2 * time.Second,
				Timeout: time.Second, FailuresBeforeCritical: 2, Status: "passing"}}))
	}
	report, encodeErr := records.Encode(fleet.ProxyReport{Format: fleet.Format, Name: name, State: fleet.ProxyServing,
		Endpoints: fleet.Endpoints{Address: p.ip}, Groups: []fleet.ProxyGroup{{Group: group, Port: 7379, State: fleet.RouteIdle}}})
	session, sessionErr := c.CreateSession(ctx, name, 15*time.Second, 1)
	if err := errors.Join(err, encodeErr, sessionErr); err != nil {
		return err
	}
	if held, err := c.Acquire(ctx, keys.Proxy(name), report, session); !held {
		return errors.Join(errors.New("the report was not written"), err)
	}
	for !errors.Is(err, consul.ErrSessionGone) && ctxtime.Sleep(ctx, 6*time.Second) == nil {
		err = c.RenewSession(ctx, session)
	}
	return err
}
