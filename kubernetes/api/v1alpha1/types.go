package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// RedisGroup is a highly available Sentinel group or Redis Cluster.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Master,type=string,JSONPath=`.status.master`
// +kubebuilder:printcolumn:name=Members,type=integer,JSONPath=`.status.members`
// +kubebuilder:printcolumn:name=Health,type=string,JSONPath=`.status.health`
// +kubebuilder:printcolumn:name=Spec,type=string,JSONPath=`.status.conditions[?(@.type=="Progressing")].reason`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Progress,type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Progressing")].message`
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]{0,28}[a-z0-9])?$')",message="metadata.name must be 1 to 30 lower-case letters, digits and hyphens, and start with a letter"
// +kubebuilder:validation:XValidation:rule="self.spec.engine == oldSelf.spec.engine || !oldSelf.?status.?initialized.orValue(false)",message="engine cannot be changed once the group has served; import into a new group"
// +kubebuilder:validation:XValidation:rule="!has(self.spec.init) || !has(oldSelf.spec.init) || self.spec.init == oldSelf.spec.init || !oldSelf.?status.?initialized.orValue(false)",message="init cannot be changed once the data has been copied; remove it, or create a new group"
type RedisGroup struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec Spec `json:"spec"`
	// +kubebuilder:default={"observedGeneration":-1}
	Status Status `json:"status,omitempty"`
}

// RedisGroupList is a list of RedisGroups.
//
// +kubebuilder:object:root=true
type RedisGroupList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []RedisGroup `json:"items"`
}

// Spec is the desired state of the group.
//
// +kubebuilder:validation:XValidation:rule="self.topology == 'cluster' || !has(self.shards) && !has(self.replicas)",message="shards and replicas need topology: cluster; a Sentinel group has members"
// +kubebuilder:validation:XValidation:rule="self.topology != 'cluster' || !has(self.members)",message="members is not allowed in a cluster, which has shards and replicas"
// +kubebuilder:validation:XValidation:rule="!has(self.init) || has(oldSelf.init)",message="init cannot be added to an existing group; create a new one"
// +kubebuilder:validation:XValidation:rule="!has(self.backup) || !has(self.members) || self.members > 1",message="backup needs at least 2 members, because it reads from a replica"
// +kubebuilder:validation:XValidation:rule="!has(self.members) || self.members >= 3 || has(oldSelf.members) && self.members >= oldSelf.members",message="members cannot be reduced below 3"
// +kubebuilder:validation:XValidation:rule="self.storage.?ephemeral.orValue(false) == oldSelf.storage.?ephemeral.orValue(false)",message="storage.ephemeral cannot be changed; import into a new group"
// +kubebuilder:validation:XValidation:rule="!self.storage.?ephemeral.orValue(false) || self.?durability.orValue('fast') == 'fast'",message="storage.ephemeral needs durability: fast, because the other levels rely on volumes"
// +kubebuilder:validation:XValidation:rule="!self.storage.?ephemeral.orValue(false) || !self.?hibernate.orValue(false)",message="hibernate needs volumes; with storage.ephemeral it would lose all data"
// +kubebuilder:validation:XValidation:rule="self.topology != 'cluster' || !has(self.lostAfter) && !has(self.onCrash)",message="lostAfter and onCrash are not allowed in a cluster, whose masters vote on failovers"
// +kubebuilder:validation:XValidation:rule="self.topology != 'cluster' || !has(self.preferredMaster)",message="preferredMaster is not allowed in a cluster, whose masters are spread"
// +kubebuilder:validation:XValidation:rule="oldSelf.hasValue() || !has(self.external) || self.?tls.orValue('off') == 'on' || self.external.?allowPlaintext.orValue(false) || has(self.external.sourceRanges) && size(self.external.sourceRanges) > 0 && !('0.0.0.0/0' in self.external.sourceRanges) && !('::/0' in self.external.sourceRanges)",optionalOldSelf=true,message="external would accept passwords and data in plaintext from anywhere; set tls to 'on', restrict external.sourceRanges, or set external.allowPlaintext to true"
// +kubebuilder:validation:XValidation:rule="!has(self.external) || self.?tls.orValue('off') == 'on' || self.external.?allowPlaintext.orValue(false) || has(self.external.sourceRanges) && size(self.external.sourceRanges) > 0 && !('0.0.0.0/0' in self.external.sourceRanges) && !('::/0' in self.external.sourceRanges) || !(!has(oldSelf.external) || oldSelf.?tls.orValue('off') == 'on' || oldSelf.external.?allowPlaintext.orValue(false) || has(oldSelf.external.sourceRanges) && size(oldSelf.external.sourceRanges) > 0 && !('0.0.0.0/0' in oldSelf.external.sourceRanges) && !('::/0' in oldSelf.external.sourceRanges))",message="external would accept passwords and data in plaintext from anywhere; set tls to 'on', restrict external.sourceRanges, or set external.allowPlaintext to true"
type Spec struct {
	// Image of the engine, such as redis:8.0. A change replaces the pods one at a time.
	// +kubebuilder:validation:MinLength=1
	Image string `json:"image"`
	// Engine in the image. Cannot be changed once the group has served.
	// +kubebuilder:validation:Enum=redis;valkey
	// +kubebuilder:default=redis
	Engine string `json:"engine,omitempty"`
	// Topology of the group. Cannot be changed.
	// +kubebuilder:validation:Enum=sentinel;cluster
	// +kubebuilder:default=sentinel
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="topology cannot be changed; import into a new group"
	Topology string `json:"topology,omitempty"`
	// Number of servers in a Sentinel group, 3 by default. It cannot be reduced below 3.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=9
	Members int `json:"members,omitempty"`
	// Number of shards in a cluster, 3 by default.
	// +kubebuilder:validation:Minimum=3
	// +kubebuilder:validation:Maximum=30
	Shards int `json:"shards,omitempty"`
	// Number of replicas of each shard, 1 by default.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=3
	Replicas int `json:"replicas,omitempty"`
	// Number of proxies behind the group's Service.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100
	// +kubebuilder:default=2
	Proxies int32 `json:"proxies,omitempty"`
	// Volume of each member. A larger size also expands the existing claims.
	// +kubebuilder:default={}
	Storage *Storage `json:"storage,omitempty"`
	// Saves the data and stops all pods, until it is false again.
	Hibernate bool `json:"hibernate,omitempty"`
	// Never schedules two members on one node. A change replaces the pods one at a time.
	RequireSeparateNodes bool `json:"requireSeparateNodes,omitempty"`
	// Where the master of a Sentinel group belongs. It returns there in a switchover.
	PreferredMaster *PreferredMaster `json:"preferredMaster,omitempty"`
	// Sets each server's availability-zone to the zone of its node, if the engine has that directive.
	AnnounceZone bool `json:"announceZone,omitempty"`
	// Makes the read port of each proxy prefer servers in the proxy's zone. A change replaces the proxies.
	PreferLocalReads bool `json:"preferLocalReads,omitempty"`
	// Makes the Services prefer proxies close to the client. PreferClose needs Kubernetes 1.31, and the others 1.34.
	// +kubebuilder:validation:Enum=PreferClose;PreferSameZone;PreferSameNode
	TrafficDistribution *string `json:"trafficDistribution,omitempty"`
	// CPU and memory of each member. A change replaces the pods one at a time.
	Resources corev1.ResourceRequirements `json:"resources,omitempty"`
	// Security context of all pods, instead of the user and group 999. With {}, OpenShift assigns them. A change
	// replaces the pods one at a time.
	SecurityContext *corev1.PodSecurityContext `json:"securityContext,omitempty"`
	// Labels and annotations for every object of the group.
	InheritedMetadata *Metadata `json:"inheritedMetadata,omitempty"`
	// Strategic merge patch for the pod template of the members, whose container is named redis. A change replaces
	// the pods one at a time.
	// +kubebuilder:pruning:PreserveUnknownFields
	PodTemplate *runtime.RawExtension `json:"podTemplate,omitempty"`
	// Strategic merge patch for the pod template of the proxies, whose container is named proxy.
	// +kubebuilder:pruning:PreserveUnknownFields
	ProxyTemplate *runtime.RawExtension `json:"proxyTemplate,omitempty"`
	// CPU and memory of each proxy, by default requests of 10m and 32Mi.
	ProxyResources *corev1.ResourceRequirements `json:"proxyResources,omitempty"`
	// Service NAME-external, for clients outside the cluster. It needs tls on, sourceRanges or allowPlaintext. A new
	// address replaces the proxies.
	External *External `json:"external,omitempty"`
	// Certificates of the proxies and their clients. Requires tls. A change replaces the proxies.
	Certificates *Certificates `json:"certificates,omitempty"`
	// Directives of redis.conf. A list repeats the directive.
	Config map[string]apiextensionsv1.JSON `json:"config,omitempty"`
	// Modules in the image, such as rejson, each optionally followed by its arguments. A change replaces the pods one
	// at a time.
	Modules []string `json:"modules,omitempty"`
	// Guarantee for acknowledged writes. Without it, an existing group keeps its level, and a new one is synchronous if
	// its other fields allow that, and otherwise fast.
	// +kubebuilder:validation:Enum=fast;bounded;acknowledged;synchronous
	Durability string `json:"durability,omitempty"`
	// Time after which an unresponsive master is replaced, 5s by default.
	DownAfter Duration `json:"downAfter,omitempty"`
	// Time after which a silent node counts as lost: the spec's lost_after.
	LostAfter Duration `json:"lostAfter,omitempty"`
	// Time for which an isolated master accepts writes: the spec's max_lag.
	MaxLag Duration `json:"maxLag,omitempty"`
	// Response to a crash of the master's process, failover by default.
	// +kubebuilder:validation:Enum=failover;restart
	OnCrash string `json:"onCrash,omitempty"`
	// Response of a master that is cut off from its group, pause by default. Caches never pause.
	// +kubebuilder:validation:Enum=pause;continue
	OnIsolation string `json:"onIsolation,omitempty"`
	// Response of a synchronous group's replica to a write that it cannot run, exit by default.
	// +kubebuilder:validation:Enum=exit;resync
	OnReplicaError string `json:"onReplicaError,omitempty"`
	// Response of a synchronous group to a master whose disk is much slower than a replica's, failover by default.
	// +kubebuilder:validation:Enum=failover;stay
	OnSlowDisk string `json:"onSlowDisk,omitempty"`
	// Time for which the first restarted member must stay healthy before the others follow.
	// +kubebuilder:default="30s"
	Soak Duration `json:"soak,omitempty"`
	// Your own password, instead of a generated one. A new value starts a rotation.
	PasswordSecret *SecretKey `json:"passwordSecret,omitempty"`
	// Time for which the old password stays valid in a rotation.
	// +kubebuilder:default="24h"
	PasswordGrace Duration `json:"passwordGrace,omitempty"`
	// ACL users of applications.
	// +listType=map
	// +listMapKey=name
	Users []User `json:"users,omitempty"`
	// TLS mode. With on, the proxies also refuse plaintext clients. Quote the value.
	// +kubebuilder:validation:Enum=off;both;on
	TLS string `json:"tls,omitempty"`
	// Scheduled backups.
	Backup *Backup `json:"backup,omitempty"`
	// Data that a new group starts with.
	Init *Init `json:"init,omitempty"`
	// Settings of the pods for backup and init.
	// +optional
	Jobs Jobs `json:"jobs,omitzero"`
	// What happens to the volumes, the key and the records when the resource is deleted.
	// +kubebuilder:validation:Enum=Retain;Delete
	// +kubebuilder:default=Retain
	DeletionPolicy string `json:"deletionPolicy,omitempty"`
}

// Duration is a time such as 500ms, 1h30m or 7d. It is a string so that no stored value can fail to decode.
//
// +kubebuilder:validation:Pattern=`^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$`
type Duration string

// PreferredMaster names the members or the zone where the master belongs.
//
// +kubebuilder:validation:XValidation:rule="has(self.members) != has(self.zone)",message="set either members or zone"
type PreferredMaster struct {
	// Members that should run the master, such as shop-0. Use either this or zone.
	// +kubebuilder:validation:MinItems=1
	// +listType=set
	Members []string `json:"members,omitempty"`
	// Zone whose members should run the master, as in the label topology.kubernetes.io/zone of their nodes.
	// +kubebuilder:validation:MinLength=1
	Zone string `json:"zone,omitempty"`
	// Time for which a master stays elsewhere, 5m by default and at least 5s. Each return that does not last doubles it.
	ReturnAfter Duration `json:"returnAfter,omitempty"`
}

// Metadata holds labels and annotations.
type Metadata struct {
	// Labels, other than those that the operator sets.
	Labels map[string]string `json:"labels,omitempty"`
	// Annotations.
	Annotations map[string]string `json:"annotations,omitempty"`
}

// RestartAnnotation on a RedisGroup replaces the members' pods one at a time whenever its value changes.
const RestartAnnotation = "redfleet.io/restartedAt"

// Storage describes a member's volume.
//
// +kubebuilder:validation:XValidation:rule="!self.?ephemeral.orValue(false) || !has(self.storageClassName)",message="storageClassName is not allowed with ephemeral, which uses no claims"
type Storage struct {
	// Uses an emptyDir instead of a claim, for a cache. Cannot be changed.
	Ephemeral bool `json:"ephemeral,omitempty"`
	// Size of the volume.
	// +kubebuilder:default="1Gi"
	Size *resource.Quantity `json:"size,omitempty"`
	// StorageClass of new claims, instead of the default one.
	StorageClassName *string `json:"storageClassName,omitempty"`
}

// SecretKey selects a value of a Secret in the resource's namespace.
type SecretKey struct {
	// Name of the Secret.
	Name string `json:"name"`
	// Key in the Secret.
	// +kubebuilder:default=password
	Key string `json:"key,omitempty"`
}

// User is an ACL user.
type User struct {
	// User name.
	Name string `json:"name"`
	// Command rules, such as +@read.
	Commands []string `json:"commands"`
	// Key patterns, such as ~cart:*.
	Keys []string `json:"keys,omitempty"`
	// Pub/Sub patterns, such as &news.
	Channels []string `json:"channels,omitempty"`
	// The user's own password, instead of a generated one. A new value starts a rotation.
	PasswordSecret *SecretKey `json:"passwordSecret,omitempty"`
}

// Condition types.
const (
	// Ready is true while the group passes verification and a proxy serves it. A hibernated group lacks it.
	Ready = "Ready"
	// Available is true while clients can write through a proxy, also during a rollout or without a replica.
	Available = "Available"
	// ResourcesSufficient is false if the data can outgrow the memory limit or the volume, or has done so, or if a
	// claim is being deleted.
	ResourcesSufficient = "ResourcesSufficient"
	// Spread is false if a node has so many members that its loss would stop the group.
	Spread = "Spread"
	// SpecWarnings is true if parts of the spec are accepted, but risky or without effect.
	SpecWarnings = "SpecWarnings"
	// Progressing is true while the group differs from the spec. Its message says what it waits for.
	Progressing = "Progressing"
	// Reconciling exists while the operator is applying the spec. It and Stalled follow the conventions of kstatus.
	Reconciling = "Reconciling"
	// Stalled exists while the spec cannot be applied without a correction.
	Stalled = "Stalled"
)

// Status is the observed state of the group.
type Status struct {
	// Generation of the resource that this status describes, or -1 before the operator has seen it.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Member that is the master or, in a cluster, all masters.
	Master string `json:"master,omitempty"`
	// Address for clients outside the cluster.
	External *ExternalStatus `json:"external,omitempty"`
	// Number of members whose server runs.
	Members int `json:"members,omitempty"`
	// State of the group, as in redfleet status.
	Health string `json:"health,omitempty"`
	// Durability level of the group, also if the spec names none.
	Durability string `json:"durability,omitempty"`
	// Hash of the image, resources and pod template for which a rollout was last started.
	Revision string `json:"revision,omitempty"`
	// Whether the group has served and has its initial data.
	Initialized bool `json:"initialized,omitempty"`
	// State of the scheduled backups. The condition BackupHealthy reports their problems.
	Backup *BackupStatus `json:"backup,omitempty"`
	// The conditions, such as Ready, Available and Progressing.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}
