package operator

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestJobsUseEitherTheSecretOrTheRole(t *testing.T) {
	for access, role := range map[string]bool{"credentialsSecret: s3": false, "role: true": true} {
		bucket := `{url: "s3://b", ` + access + "}"
		g := parse(t, "backup: "+bucket+", init: {restore: "+bucket+"}")
		backup, err := g.backupCronJob(backupOwner{})
		restore, errRestore := g.initJob(backupOwner{})
		if err != nil || errRestore != nil {
			t.Fatal(err, errRestore)
		}
		for _, pod := range []corev1.PodSpec{backup.Spec.JobTemplate.Spec.Template.Spec, restore.Spec.Template.Spec} {
			hasRole := slices.Contains(pod.Containers[0].Env, corev1.EnvVar{Name: "REDFLEET_S3_ROLE", Value: "true"})
			hasKeys := slices.ContainsFunc(pod.Volumes[0].Projected.Sources, func(s corev1.VolumeProjection) bool {
				return s.Secret != nil && s.Secret.Items[0].Path == "s3"
			})
			if (pod.ServiceAccountName == "shop-redfleet-backup") != role {
				t.Errorf("%s: the pod has the ServiceAccount %s", access, pod.ServiceAccountName)
			}
			if hasRole != role || hasKeys == role {
				t.Errorf("%s: the pod has the role: %t, the keys: %t", access, hasRole, hasKeys)
			}
		}
	}
}

func TestJobsIgnoreWhatOnlyWorksInAMember(t *testing.T) {
	const nodes = "nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1}]}"
	want, _ := parse(t, "podTemplate: {spec: {affinity: {"+nodes+"}}}").job([]string{"backup"})
	got, err := parse(t, `podTemplate: {spec: {affinity: {`+nodes+`, podAffinity: {}, podAntiAffinity: {}},
		restartPolicy: Always, readinessGates: [{conditionType: balancer}], topologySpreadConstraints: [{topologyKey: zone}],
		volumes: [{name: data, emptyDir: {medium: Memory}}],
		containers: [{name: exporter, image: exporter}, {name: redis, command: [tini], args: [run],
			livenessProbe: {periodSeconds: 1}, readinessProbe: {periodSeconds: 1}, startupProbe: {tcpSocket: {port: 6379}},
			lifecycle: {postStart: {exec: {command: [redis-cli]}}}, ports: [{containerPort: 6379, hostPort: 6379}],
			terminationMessagePolicy: File, volumeMounts: [{mountPath: /data, subPath: a}]}]}}`).job([]string{"backup"})
	if err != nil || hash(got) != hash(want) || got.Template.Spec.Affinity == nil || got.Template.Spec.Affinity.NodeAffinity == nil {
		t.Errorf("got %v, %v\nwant %v", &got, err, &want)
	}
}

func TestDeadlineOfInitialDataKeepsThePod(t *testing.T) {
	for deadline, want := range map[string]int64{"1h": 3600, "9999d9999d9999d": 1<<31 - 1} {
		job, err := parse(t, "init: {restore: {"+testBucket+"}}, jobs: {deadline: "+deadline+"}").initJob(backupOwner{})
		if err != nil || job.Spec.ActiveDeadlineSeconds != nil || *job.Spec.Template.Spec.ActiveDeadlineSeconds != want {
			t.Errorf("%s: got %v, %v", deadline, job, err)
		}
	}
}
