package operator

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	strictjson "sigs.k8s.io/json"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/kubernetes/store"
)

const (
	// engineUser is the user of the stock Redis and Valkey images.
	engineUser = 999
	// binary is where the init container puts redfleet in a pod with the engine's image.
	binary = "/redfleet/redfleet"
	// stopSeconds covers a switchover. stopSecondsPerGiB covers a first AOF rewrite and the final snapshot.
	stopSeconds, stopSecondsPerGiB = 120, 60
	// switchoverSeconds outlasts a change of the operator's leader and the switchovers of several shards, which one drain
	// can cause together.
	switchoverSeconds = 45
	// largestGuess limits the amount of data that is inferred from the size of a volume.
	largestGuess = 64 << 30
	// variableAccount makes redfleet run refuse a pod whose token is for another ServiceAccount.
	variableAccount = "REDFLEET_ACCOUNT_UID"
)

// pod returns what all of the group's pods share: the restricted security profile, and access to the records. key is
// the entry of the key Secret that the pod gets.
func (g group) pod(component, key string, c corev1.Container, env map[string]string) corev1.PodTemplateSpec {
	address, ca, token := g.storeURL(), "/etc/redfleet/"+caFile, "/etc/redfleet/token"
	all := map[string]string{
		"REDFLEET_FLEET": g.Name, "REDFLEET_KEY_FILE": "/etc/redfleet/" + key,
		"REDFLEET_CONSUL_ADDRESS": address, "REDFLEET_CONSUL_CA_FILE": ca, "REDFLEET_CONSUL_TOKEN_FILE": token,
		"CONSUL_HTTP_ADDR": address, "CONSUL_CACERT": ca, "CONSUL_HTTP_TOKEN_FILE": token,
	}
	if component == componentMember || component == componentProxy { // they start from stored addresses
		all[variableAccount] = string(g.accountUID)
	}
	maps.Copy(all, env)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		c.Env = append(c.Env, corev1.EnvVar{Name: name, Value: all[name]})
	}
	c.SecurityContext = restricted()
	c.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "access", MountPath: "/etc/redfleet", ReadOnly: true},
		corev1.VolumeMount{Name: "tmp", MountPath: "/tmp"})
	access := corev1.ProjectedVolumeSource{DefaultMode: new(int32(0o440)), Sources: []corev1.VolumeProjection{
		{Secret: secretFiles(g.keySecret(), corev1.KeyToPath{Key: key, Path: key}, corev1.KeyToPath{Key: caFile, Path: caFile})},
		{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Audience: store.Audience, Path: "token", ExpirationSeconds: new(int64(24 * 3600))}},
	}}
	return corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: g.labels(component)}, Spec: corev1.PodSpec{
		Containers: []corev1.Container{c}, ServiceAccountName: g.account(), AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
		Volumes:         []corev1.Volume{{Name: "access", VolumeSource: corev1.VolumeSource{Projected: &access}}, emptyDir("tmp")},
		SecurityContext: g.securityContext(),
	}}
}

// securityContext returns that of the spec, completed to pass the restricted profile.
func (g group) securityContext() *corev1.PodSecurityContext {
	user := new(int64(engineUser))
	c := cmp.Or(g.Spec.SecurityContext.DeepCopy(), &corev1.PodSecurityContext{RunAsUser: user, RunAsGroup: user, FSGroup: user})
	c.RunAsNonRoot = cmp.Or(c.RunAsNonRoot, new(true))
	c.FSGroupChangePolicy = cmp.Or(c.FSGroupChangePolicy, new(corev1.FSGroupChangeOnRootMismatch))
	c.SeccompProfile = cmp.Or(c.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})
	return c
}

// addFiles adds files to /etc/redfleet in the result of group.pod.
func addFiles(t *corev1.PodTemplateSpec, files ...*corev1.SecretProjection) {
	access := t.Spec.Volumes[0].Projected
	for _, f := range files {
		access.Sources = append(access.Sources, corev1.VolumeProjection{Secret: f})
	}
}

// enginePod returns a pod that runs redfleet in the engine's image.
func (g group) enginePod(component string, c corev1.Container, env map[string]string) corev1.PodTemplateSpec {
	shared := corev1.VolumeMount{Name: "redfleet", MountPath: "/redfleet"}
	c.Name, c.Image, c.VolumeMounts = "redis", g.Spec.Image, append(c.VolumeMounts, shared)
	t := g.pod(component, fleetKeyFile, c, env)
	shared.MountPath = "/install"
	t.Spec.Volumes = append(t.Spec.Volumes, emptyDir(shared.Name))
	t.Spec.InitContainers = []corev1.Container{{Name: "install", Image: g.Image, Args: []string{"run", "--install", shared.MountPath},
		Resources: g.Spec.Resources, SecurityContext: restricted(), VolumeMounts: []corev1.VolumeMount{shared}}}
	return t
}

// statefulSet returns a member. Its agent announces address, and restarts its server only up to the number restart.
func (g group) statefulSet(member, address string, restart int) (*appsv1.StatefulSet, error) {
	pod := "$(POD_IP)"
	if strings.Contains(address, ":") {
		pod = "[" + pod + "]"
	}
	t := g.enginePod(componentMember, corev1.Container{
		Command:        []string{binary, "run"},
		Resources:      g.Spec.Resources,
		Env:            []corev1.EnvVar{fromField("POD_IP", "status.podIP"), fromField("REDFLEET_ZONE", "spec.nodeName")},
		Ports:          []corev1.ContainerPort{{Name: "redis", ContainerPort: redisPort}, {Name: "metrics", ContainerPort: agentPort}},
		VolumeMounts:   []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
		LivenessProbe:  probe("/live", agentPort, 10, 6),
		ReadinessProbe: probe("/ready", agentPort, 2, 2),
	}, map[string]string{
		"REDFLEET_NODE": member, "REDFLEET_ADDRESS": address, "REDFLEET_BIND": anyAddress(address), "REDFLEET_HTTP": fmt.Sprint(pod, ":", agentPort),
		"REDFLEET_DATA_DIR": "/data/redfleet", "REDFLEET_RESTART_LIMIT": strconv.Itoa(restart), "REDFLEET_POD": podOf(member),
	})
	if g.isCluster() {
		spread(&t, shardWeight)
	} else {
		spread(&t, fullWeight)
	}
	t.Labels[labelMember] = member
	t.Annotations = map[string]string{annotationRevision: g.revision(), annotationRestart: strconv.Itoa(restart),
		"kubectl.kubernetes.io/default-container": "redis"}
	selector := &metav1.LabelSelector{MatchLabels: maps.Clone(t.Labels)}
	if g.Spec.Storage.Ephemeral {
		t.Spec.Volumes = append(t.Spec.Volumes, emptyDir("data"))
	}
	err := merge(&t, g.Spec.PodTemplate, "spec.podTemplate")
	g.separateCopies(&t.Spec, member)
	if g.Spec.RequireSeparateNodes {
		requireSeparateNodes(&t.Spec, g.labels(componentMember))
	}
	t.Spec.TerminationGracePeriodSeconds = cmp.Or(t.Spec.TerminationGracePeriodSeconds, new(g.gracePeriod(t.Spec)))
	waitForSwitchover(&t.Spec)
	return &appsv1.StatefulSet{ObjectMeta: g.meta(member, componentMember), Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(1)), ServiceName: member, Selector: selector, Template: t, VolumeClaimTemplates: g.claimTemplates(),
		UpdateStrategy: appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType}, PersistentVolumeClaimRetentionPolicy: g.claimRetention(),
	}}, err
}

// gracePeriod returns the seconds that a member needs to stop with the most data that it can hold, because a running
// pod's period cannot be extended. It is not part of the revision, so a new value replaces no pod.
func (g group) gracePeriod(pod corev1.PodSpec) int64 {
	directive, _ := g.directive("maxmemory")
	maxmemory, _ := redisconf.Size(directive)
	bytes := cmp.Or(memoryLimit(pod), max(maxmemory, min(g.Spec.Storage.Size.Value(), largestGuess)))
	return stopSeconds + stopSecondsPerGiB*(bytes>>20)/1024
}

// waitForSwitchover sets how long a stopping master waits, unless podTemplate has replaced the command. At least half of
// the grace period is left for saving the data.
func waitForSwitchover(pod *corev1.PodSpec) {
	for i, c := range pod.Containers {
		if slices.Equal(c.Command, []string{binary, "run"}) {
			pod.Containers[i].Command = append(c.Command, fmt.Sprintf("--wait=%ds", min(switchoverSeconds, *pod.TerminationGracePeriodSeconds/2)))
		}
	}
}

func (g group) claimRetention() *appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	return &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{
		WhenDeleted: appsv1.PersistentVolumeClaimRetentionPolicyType(g.Spec.DeletionPolicy), WhenScaled: appsv1.RetainPersistentVolumeClaimRetentionPolicyType}
}

// anyAddress returns the wildcard address of a Service's IP family.
func anyAddress(service string) string {
	if strings.Contains(service, ":") {
		return "::"
	}
	return "0.0.0.0"
}

// merge applies a user's strategic merge patch to t. Unknown fields are errors.
func merge(t *corev1.PodTemplateSpec, patch *runtime.RawExtension, field string) (err error) {
	if patch == nil {
		return nil
	}
	defer func() { // the library panics on some values of the wrong type
		if recover() != nil {
			err = invalid(field + ": this is not a valid strategic merge patch")
		}
	}()
	text, err := json.Marshal(t)
	if err == nil {
		text, err = strategicpatch.StrategicMergePatch(text, patch.Raw, t)
	}
	var merged corev1.PodTemplateSpec
	var unknown []error
	if err == nil {
		unknown, err = strictjson.UnmarshalStrict(text, &merged)
	}
	if len(unknown) > 0 {
		err = unknown[0]
	}
	if err != nil {
		return invalid(field + ": " + err.Error())
	}
	if i := slices.IndexFunc(merged.Spec.Containers, func(c corev1.Container) bool { return c.Image == "" }); i >= 0 {
		return invalid(fmt.Sprintf("%s: the container %q has no image; redfleet's container is named %s", field, merged.Spec.Containers[i].Name, t.Spec.Containers[0].Name))
	}
	for _, own := range []struct {
		from map[string]string
		into *map[string]string
	}{{t.Labels, &merged.Labels}, {t.Annotations, &merged.Annotations}} { // the operator relies on these
		if *own.into == nil {
			*own.into = map[string]string{}
		}
		maps.Copy(*own.into, own.from)
	}
	*t = merged
	return nil
}

func restricted() *corev1.SecurityContext {
	return &corev1.SecurityContext{AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
		Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}}
}

func probe(path string, port, period, failures int32) *corev1.Probe {
	return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: path, Port: intstr.FromInt32(port)}},
		PeriodSeconds: period, FailureThreshold: failures, TimeoutSeconds: 3}
}

func fromField(name, path string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
}

func emptyDir(name string) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}
}

func secretFiles(name string, files ...corev1.KeyToPath) *corev1.SecretProjection {
	return &corev1.SecretProjection{LocalObjectReference: corev1.LocalObjectReference{Name: name}, Items: files}
}
