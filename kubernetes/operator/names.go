package operator

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/redfleet/redfleet/internal/fleet"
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

	labelManager   = "app.kubernetes.io/managed-by"
	labelInstance  = "app.kubernetes.io/instance"
	labelComponent = "app.kubernetes.io/component"
	labelMember    = "redfleet.io/member"
	// labelReachable keeps a proxy in the group's Service.
	labelReachable = "redfleet.io/reachable"

	// annotationHash identifies what was last applied to an object.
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
	// accountUID is that of the members' and proxies' ServiceAccount. A copy of the group has another one.
	accountUID types.UID
	// maxmemory is the derived value in bytes, or 0.
	maxmemory int64
	// layout has the shards of a cluster, once they are placed.
	layout *fleet.Layout
}

func (g group) member(n int) string { return fmt.Sprintf("%s-%d", g.Name, n) }
func (g group) keySecret() string   { return g.Name + "-key" }
func (g group) routeSecret() string { return g.Name + "-route" }
func (g group) account() string     { return g.Name + accountSuffix }
func (g group) host() string        { return g.Name + "." + g.Namespace + ".svc" }
func (g group) storeURL() string    { return "https://" + g.StoreAddress }
func podOf(member string) string    { return member + "-0" }

// routeFile is the entry of the route Secret. Its name keeps the proxies of a copy from finding the original's route.
func (g group) routeFile() string { return fmt.Sprintf("route-%s.json", g.accountUID) }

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
	meta.Annotations = neverPrune()
	if !g.deletesData() {
		meta.OwnerReferences = nil
	}
	return meta
}

// neverPrune returns the annotations that protect an object without an owner from Argo CD, which before version 3.0 takes
// labelInstance for the name of an Application.
func neverPrune() map[string]string {
	return map[string]string{
		"argocd.argoproj.io/sync-options":    "Prune=false,Delete=false",
		"argocd.argoproj.io/compare-options": "IgnoreExtraneous",
	}
}

func (g group) deletesData() bool { return g.Spec.DeletionPolicy == "Delete" }

// revision identifies the parts of the spec that need new pods. It excludes what the operator adds, so that an
// upgrade of the operator restarts nothing.
func (g group) revision() string {
	parts := []any{g.Spec.Image, g.Spec.Resources, g.Spec.PodTemplate}
	if restart := g.Annotations[v1alpha1.RestartAnnotation]; restart != "" || g.Spec.SecurityContext != nil {
		parts = append(parts, restart, g.Spec.SecurityContext)
	}
	if g.Spec.RequireSeparateNodes {
		parts = append(parts, "separate nodes")
	}
	return hash(parts...)
}

func hash(values ...any) string {
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode(values) // API objects always encode
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}
