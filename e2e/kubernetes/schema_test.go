//go:build e2e

package kubernetes

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// edit is a merge patch for the spec. effects has a regular expression for each of its fields, which must match the
// group's state or the API server's refusal after the patch, but not before.
type edit struct {
	patch   string
	effects map[string]string
}

func refusedEdits() []edit {
	return []edit{
		{"engine: valkey", map[string]string{"engine": "engine cannot be changed"}},
		{"topology: cluster", map[string]string{"topology": "topology cannot be changed"}},
		{"shards: 4", map[string]string{"shards": "need topology: cluster"}},
		{"replicas: 2", map[string]string{"replicas": "need topology: cluster"}},
		{"storage: {ephemeral: true}", map[string]string{"storage.ephemeral": "ephemeral cannot be changed"}},
		{"init: {import: {from: 'redis://old'}}", map[string]string{"init": "init cannot be added"}},
		{"external: {allowPlaintext: false}", map[string]string{"external.allowPlaintext": "in plaintext from anywhere"}},
		{"modules: [absent]", map[string]string{"modules": "has no executable absent.so"}},
		{"onReplicaError: resync, onSlowDisk: stay",
			map[string]string{"onReplicaError": "onReplicaError only applies", "onSlowDisk": "onSlowDisk only applies"}},
	}
}

func settingEdits() []edit {
	encoded := func(password string) string { return base64.StdEncoding.EncodeToString([]byte(password)) }
	return []edit{{
		`modules: null, onReplicaError: null, onSlowDisk: null,
		config: {timeout: 301}, durability: bounded, maxLag: 13s, downAfter: 4s, lostAfter: 900ms,
		onCrash: restart, users: [{name: reader, commands: [+strlen], keys: ['~cart:*'], channels: ['&news'],
		passwordSecret: {name: own, key: user}}]`,
		map[string]string{
			"config": `"timeout":\["301"`, "durability": `"durability":"bounded"`, "maxLag": `"max_lag":"13s"`,
			"downAfter": `"down_after":"4s"`, "lostAfter": `"lost_after":"900ms"`,
			"onCrash":    `(?s)spec.onCrash: with downAfter.*"on_crash":"restart"`, // with the warning of apply
			"users.name": `password.reader`, "users.commands": `\+strlen`, "users.keys": `~cart:`, "users.channels": `(&|u0026)news`,
			"users.passwordSecret.name": encoded(userPassword), "users.passwordSecret.key": encoded(userPassword),
		},
	}, {
		"passwordSecret: {name: own, key: group}, passwordGrace: 1s",
		map[string]string{"passwordSecret.name": encoded(groupPassword), "passwordSecret.key": encoded(groupPassword),
			"passwordGrace": `"grace":"1s"`},
	}, {
		`preferredMaster: {zone: east, returnAfter: 17h}, announceZone: true, preferLocalReads: true,
		trafficDistribution: PreferClose`,
		map[string]string{"preferredMaster.zone": `"preferred_master":\{"zone":"east"`,
			"preferredMaster.returnAfter": `"return_after":"17h`, "announceZone": `"announce_zone":true`,
			"preferLocalReads": "REDFLEET_PREFER_LOCAL_READS", "trafficDistribution": `"trafficDistribution":"PreferClose"`},
	}, {
		"preferredMaster: {zone: null, members: [shop-1]}, onIsolation: continue",
		map[string]string{"preferredMaster.members": `"preferred_master":\{"nodes":\["shop-1"`,
			"onIsolation": `"on_isolation":"continue"`},
	}}
}

func objectEdits() []edit {
	return []edit{{
		`proxies: 2, deletionPolicy: Delete, storage: {size: 2Gi, storageClassName: local},
		inheritedMetadata: {labels: {team: blue}, annotations: {owner: green}},
		proxyTemplate: {metadata: {labels: {tier: front}}}, proxyResources: {requests: {cpu: 11m}},
		external: {host: redis.example.com, annotations: {balancer: internal}, sourceRanges: [192.0.2.0/24],
		loadBalancerClass: example.com/class, nodePort: 31811, readNodePort: 31812},
		backup: {url: 's3://bucket/edited', credentialsSecret: absent, schedule: '0 3 29 2 *', keep: 19, keepFor: 23h, log: true},
		jobs: {deadline: 777s, resources: {requests: {cpu: 12m}}}`,
		map[string]string{
			"proxies":        `"replicas":2,"revisionHistoryLimit"`, // the spec's; the status also has 2 during a rollout
			"deletionPolicy": `"whenDeleted":"Delete"`, "storage.size": `"storage":"2Gi"`,
			"storage.storageClassName": `"storageClassName":"local","volumeMode":"Filesystem"},"status":{"phase":"Pending"`,
			"inheritedMetadata.labels": `"team":"blue"`, "inheritedMetadata.annotations": `"owner":"green"`,
			"proxyTemplate": `"tier":"front"`, "proxyResources": `"cpu":"11m"`,
			"external.host": `"value":"redis.example.com"`, "external.annotations": `"balancer":"internal"`,
			"external.sourceRanges": `"192.0.2.0/24"`, "external.loadBalancerClass": `"example.com/class"`,
			"external.nodePort": `"nodePort":31811`, "external.readNodePort": `"nodePort":31812`,
			"backup.url": `"s3://bucket/edited`, "backup.credentialsSecret": `"name":"absent"`, "backup.schedule": `"0 3 29 2 `,
			"backup.keep": `"19"`, "backup.keepFor": `23h[0ms]*"`, "backup.log": `"name":"shop-backup-log"`,
			"jobs.deadline": `"activeDeadlineSeconds":777`, "jobs.resources": `"cpu":"12m"`,
		},
	}, {
		`external: {type: NodePort, allowPlaintext: true, sourceRanges: null, loadBalancerClass: null},
		backup: {role: true, credentialsSecret: null, log: false}, tls: both,
		certificates: {names: [extra.example.com], secretName: public, selectBy: Port, clientAuth: Optional}`,
		map[string]string{
			"external.type": `"type":"NodePort"`, "backup.role": "REDFLEET_S3_ROLE", "tls": `"tls":"both"`,
			"certificates.names": `,extra.example.com"`, "certificates.secretName": `"name":"public"`,
			"certificates.selectBy": "REDFLEET_TLS_CERT_BALANCER_ONLY", "certificates.clientAuth": "REDFLEET_OPTIONAL_CLIENT_CERTS",
		},
	}}
}

func podEdits() []edit {
	return []edit{{
		`certificates: null, backup: null, soak: 2s, image: 'localhost/redis:8', resources: {requests: {cpu: 13m}},
		securityContext: {runAsUser: 999, fsGroup: 999, supplementalGroups: [4711]}, requireSeparateNodes: true,
		podTemplate: {metadata: {labels: {tier: back}}}`,
		map[string]string{"soak": `"soak":"2s"`, "image": `"image":"localhost/redis:8"`, "resources": `"cpu":"13m"`,
			"securityContext": `\[4711\]`, "requireSeparateNodes": "requiredDuringScheduling", "podTemplate": `"tier":"back"`},
	},
		{"members: 4", map[string]string{"members": `"name":"shop-3"`}},
		{"members: 3, hibernate: true", map[string]string{"hibernate": `the group is hibernated`}},
	}
}

const userPassword, groupPassword = "the-password-of-the-reader", "the-password-of-the-group"

// TestEveryFieldTakesEffect fails for a field of the resource that has no edit above, or whose edit is ignored.
func TestEveryFieldTakesEffect(t *testing.T) {
	edits := slices.Concat(refusedEdits(), settingEdits(), objectEdits(), podEdits())
	var spec schema
	const path = "{.spec.versions[0].schema.openAPIV3Schema.properties.spec}"
	errtest.Must(t, json.Unmarshal([]byte(kubectl(t, "get crd/redisgroups.redfleet.io --output=jsonpath=%s", path)), &spec))
	fields := spec.fields("")
	for _, field := range fields {
		if !slices.ContainsFunc(edits, func(e edit) bool { return e.effects[field] != "" }) {
			t.Errorf("no edit covers spec.%s", field)
		}
	}

	g := startGroup(t, "image: 'localhost/redis:7', proxies: 1, soak: 1s")
	g.kubectl("create secret generic own --from-literal=user=%s --from-literal=group=%s", userPassword, groupPassword)
	state := g.dump()
	for _, e := range edits {
		if missing := e.withoutEffect(state); len(missing) < len(e.effects) {
			t.Errorf("some effects of %s exist before the edit; only these do not: %v", e.patch, missing)
		}
		_, refusal := cluster.Kubectl(t.Context(), "--namespace="+g.namespace, "patch", "redisgroup/shop", "--type=merge",
			"--patch=spec: {"+strings.Join(strings.Fields(e.patch), " ")+"}")
		if refusal != nil {
			if missing := e.withoutEffect(refusal.Error()); len(missing) > 0 {
				t.Fatalf("%v: %v", missing, refusal)
			}
			continue
		}
		g.await(func() error {
			if state = g.dump(); len(e.withoutEffect(state)) > 0 {
				return fmt.Errorf("these edits have no effect: %v", e.withoutEffect(state))
			}
			return nil
		})
	}
	t.Logf("kube case=every-field fields=%d", len(fields))
}

func (e edit) withoutEffect(state string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.effects)), func(field string) bool {
		return regexp.MustCompile(e.effects[field]).MatchString(state)
	})
}

// dump returns the resource's conditions, its objects, and its records, whose values are JSON.
func (g *group) dump() string {
	g.t.Helper()
	state := strings.NewReader(g.kubectl("get secret/shop-state --output=jsonpath={.data.state}"))
	unzipped, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, state))
	errtest.Must(g.t, err)
	records, err := io.ReadAll(unzipped)
	errtest.Must(g.t, err)
	return g.kubectl("get redisgroup/shop --output=jsonpath={.status.conditions}") +
		g.kubectl("get statefulsets,deployments,cronjobs,services,pvc --output=jsonpath={.items}") +
		g.kubectl("get secret/shop --output=jsonpath={.data}") + string(records)
}

type schema struct {
	Properties map[string]schema
	Items      *schema
}

// fields returns the paths of the schema's leaves. Kubernetes' own types count as one, and so does init, which cannot be
// edited at all.
func (s schema) fields(prefix string) (paths []string) {
	if s.Items != nil {
		s = *s.Items
	}
	for name, field := range s.Properties {
		inner := field.fields(prefix + name + ".")
		if len(inner) == 0 || slices.Contains([]string{"resources", "proxyResources", "securityContext", "init"}, name) {
			inner = []string{prefix + name}
		}
		paths = append(paths, inner...)
	}
	return paths
}
