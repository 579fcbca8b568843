package operator

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	manager       = "redfleet"
	accountSuffix = "-redfleet"
	// backupSuffix follows accountSuffix in the name of the ServiceAccount that can have a role for S3.
	backupSuffix = "-backup"

	// The entries of the key Secret.
	fleetKeyFile = "fleet.key"
	proxyKeyFile = "proxy.key"
	caFile       = "ca.crt"
	// routeFile is the entry of the route Secret.
	routeFile = "route.json"

	labelManager   = "app.kubernetes.io/managed-by"
	labelInstance  = "app.kubernetes.io/instance"
	labelComponent = "app.kubernetes.io/component"
	labelMember    = "redfleet.io/member"
	// labelReachable keeps a proxy in the group's Service.
	labelReachable = "redfleet.io/reachable"

	// annotationHash identifies what was last applied to an object, so that an unchanged one costs no request.
	annotationHash = "redfleet.io/hash"
	// annotationRevision and annotationRestart are the revision and the restart number of a member's template.
	annotationRevision = "redfleet.io/revision"
	annotationRestart  = "redfleet.io/restart"

	componentMember = "member"
	componentProxy  = "proxy"
	componentJob    = "job"
	componentBackup = "backup"

	redisPort     = 6379
	agentPort     = 6480
	proxyHTTPPort = 6481
)

// group is a resource with what the operator needs to derive its objects. Its methods perform no I/O.
type group struct {
	*v1alpha1.RedisGroup
	Options
}

func (g group) member(n int) string { return fmt.Sprintf("%s-%d", g.Name, n) }
func (g group) keySecret() string   { return g.Name + "-key" }
func (g group) routeSecret() string { return g.Name + "-route" }
func (g group) account() string     { return g.Name + accountSuffix }
func (g group) host() string        { return g.Name + "." + g.Namespace + ".svc" }
func (g group) storeURL() string    { return "https://" + g.StoreAddress }
func podOf(member string) string    { return member + "-0" }

// labels returns the labels of the group's objects. component may be empty.
func (g group) labels(component string) map[string]string {
	labels := map[string]string{labelManager: manager, labelInstance: g.Name}
	if component != "" {
		labels[labelComponent] = component
	}
	return labels
}

// meta returns the metadata of an object that is deleted with the resource.
func (g group) meta(name, component string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: g.Namespace, Name: name, Labels: g.labels(component),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(g.RedisGroup, v1alpha1.GroupKind())}}
}

// retainedMeta returns the metadata of an object that follows the deletion policy.
func (g group) retainedMeta(name string) metav1.ObjectMeta {
	meta := g.meta(name, "")
	if !g.deletesData() {
		meta.OwnerReferences = nil
	}
	return meta
}

func (g group) deletesData() bool { return g.Spec.DeletionPolicy == "Delete" }

// revision identifies the parts of the spec that need new pods. It excludes what the operator adds, so that an
// upgrade of the operator restarts nothing.
func (g group) revision() string { return hash(g.Spec.Image, g.Spec.Resources, g.Spec.PodTemplate) }

func hash(values ...any) string {
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode(values) // API objects always encode
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}
