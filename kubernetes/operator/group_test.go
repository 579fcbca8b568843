package operator

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// parse returns the group shop with the CRD's defaults and the given fields.
func parse(t *testing.T, spec string) group {
	t.Helper()
	g := group{RedisGroup: &v1alpha1.RedisGroup{}, Options: Options{Image: "redfleet:1", StoreAddress: "redfleet.ops.svc:8500"}}
	g.Name, g.Namespace = "shop", "apps"
	for _, text := range []string{"{image: 'redis:8', engine: redis, topology: sentinel, proxies: 2, storage: {size: 1Gi}, deletionPolicy: Retain}", "{" + spec + "}"} {
		errtest.Must(t, yaml.UnmarshalStrict([]byte(text), &g.Spec))
	}
	return g
}

func TestValidateNamesTheField(t *testing.T) {
	for spec, field := range map[string]string{
		"":                             "",
		"members: 1":                   "",
		"topology: cluster, tls: 'on'": "",
		"config: {databases: 4}":       "",
		"config: {maxmemory: 4294967296, appendonly: yes, save: [900 1, 60 100]}": "",
		"durability: synchronous":                              "",
		"durability: synchronous, members: 2":                  "spec.durability: ",
		"durability: synchronous, topology: cluster":           "spec.durability: ",
		"durability: synchronous, config: {appendonly: no}":    "spec.config.appendonly: ",
		"config: {save: {every: 60}}":                          "spec.config.save: ",
		"preferredMaster: {members: [shop-2]}":                 "",
		"preferredMaster: {members: [shop-2-0]}":               `spec.preferredMaster.members: "shop-2-0" is not a member`,
		"preferredMaster: {zone: a, returnAfter: 1s}":          "spec.preferredMaster.returnAfter: ",
		"durability: fast, onReplicaError: resync":             "spec.onReplicaError: onReplicaError only applies",
		"onSlowDisk: stay":                                     "", // the default level is synchronous
		"durability: fast, onSlowDisk: stay":                   "spec.onSlowDisk: onSlowDisk only applies",
		"config: {port: 1}":                                    "spec.config.port: ",
		"downAfter: 1ms":                                       "spec.downAfter: ",
		"topology: cluster, downAfter: 1ms":                    "spec.downAfter: ",
		"users: [{name: default, commands: [+get]}]":           "spec.users[0].name: ",
		"podTemplate: {spec: {nodeSelecter: {a: b}}}":          `spec.podTemplate: unknown field "spec.nodeSelecter"`,
		"proxyTemplate: {spec: {containers: [{name: redis}]}}": "spec.proxyTemplate: ",
		"inheritedMetadata: {labels: {team: a b}}":             "spec.inheritedMetadata.labels: ",
		"inheritedMetadata: {labels: {redfleet.io/member: a}}": "spec.inheritedMetadata[redfleet.io/member]: ",
		"podTemplate: {spec: {containers: [{name: redis}]}}":   "",
		"podTemplate: {spec: {containers: [{name: [1, 2]}]}}":  "spec.podTemplate: ",
	} {
		err := parse(t, spec).validate()
		if problem := invalid(""); (err != nil) != (field != "") || err != nil && (!errors.As(err, &problem) || !strings.HasPrefix(string(problem), field)) {
			t.Errorf("%s: got %v, want %q", spec, err, field)
		}
	}
}

func TestDirectivesAsYAMLReadsThem(t *testing.T) {
	g := parse(t, "config: {maxmemory: 17179869184, appendonly: no, lazyfree-lazy-expire: yes, save: [900 1, 60 100], notify-keyspace-events: ''}")
	spec, err := g.fleetSpec([]string{"shop-0"})
	const want = `map["appendonly":["no"] "lazyfree-lazy-expire":["yes"] "maxmemory":["17179869184"] "notify-keyspace-events":[""] "save":["900 1" "60 100"]]`
	if err != nil || fmt.Sprintf("%q", spec.Groups[0].Config) != want {
		t.Errorf("got %+v, %v", spec, err)
	}
}

func TestWantedMembersOfACluster(t *testing.T) {
	layout := &fleet.Layout{}
	stored := fleet.GroupSpec{Name: "shop", Topology: fleet.Cluster, Shards: 4, Replicas: new(1)}
	for n, members := range [][]int{{0, 4}, {1, 7}, {2, 5}, {3, 6}} {
		shard := fleet.Shard{Number: n + 1}
		for _, m := range members {
			shard.Members = append(shard.Members, fleet.ShardMember{Node: fmt.Sprint("shop-", m)})
			stored.Nodes = append(stored.Nodes, fmt.Sprint("shop-", m))
		}
		layout.Shards = append(layout.Shards, shard)
	}
	state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{stored}}}, Groups: map[string]fleet.Group{"shop": {Cluster: layout}}}
	for spec, want := range map[string]string{
		"shards: 4":              "0 4 1 7 2 5 3 6",
		"shards: 3":              "0 1 2 4 5 7",
		"shards: 5":              "0 1 2 3 4 5 6 7 8 9",
		"shards: 3, replicas: 2": "0 1 10 2 4 5 7 8 9",
	} {
		if got := strings.ReplaceAll(strings.Join(parse(t, "topology: cluster, "+spec).wantedMembers(state), " "), "shop-", ""); got != want {
			t.Errorf("%s: got %s, want %s", spec, got, want)
		}
	}
}

func TestMemberGetsANewTemplateOnlyInItsTurn(t *testing.T) {
	old := parse(t, "")
	set, err := old.statefulSet("shop-0", "192.0.2.5", 2)
	errtest.Must(t, err)
	upgraded, changed := parse(t, "members: 5, config: {maxmemory: 1gb}"), parse(t, "image: 'redis:9'")
	moved := parse(t, "")
	upgraded.Image, moved.StoreAddress = "redfleet:2", "redfleet.other.svc:8500"
	for name, c := range map[string]struct {
		g                 group
		address           string
		restart           int
		immediately, want bool
	}{
		"a new operator and new directives": {upgraded, "192.0.2.5", 2, false, true},
		"a new image, before its turn":      {changed, "192.0.2.5", 2, false, false},
		"its turn":                          {changed, "192.0.2.5", 3, false, true},
		"a new image for a stuck pod":       {changed, "192.0.2.5", 2, true, true},
		"an operator in another namespace":  {moved, "192.0.2.5", 2, false, true},
		"a new Service":                     {old, "192.0.2.6", 2, false, true},
	} {
		if got := c.g.needsTemplate(set.Spec.Template, c.address, c.restart, c.immediately); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestPodTemplateCannotChangeTheOperatorsLabels(t *testing.T) {
	g := parse(t, `backup: {url: "s3://b", credentialsSecret: s3}, podTemplate: {metadata: {labels: {team: a, redfleet.io/member: x}, annotations: null},
		spec: {containers: [{name: log, image: log}]}}`)
	set, err := g.statefulSet("shop-0", "", 0)
	if pod := set.Spec.Template; err != nil || pod.Labels["team"] != "a" || pod.Labels[labelMember] != "shop-0" || pod.Annotations[annotationRevision] == "" ||
		len(pod.Spec.Containers) != 2 {
		t.Errorf("got %v and %+v", err, pod)
	}
	job, err := g.backupCronJob(backupOwner{})
	if pod := job.Spec.JobTemplate.Spec.Template; err != nil || slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == "log" }) {
		t.Errorf("a Job has the sidecar: %v, %+v", err, pod)
	}
}

func TestJobsHaveMoreMemoryThanMembers(t *testing.T) {
	g := parse(t, "resources: {limits: {memory: 256Mi}}")
	job, err := g.job(nil)
	if got := job.Template.Spec.Containers[0].Resources.Limits.Memory(); err != nil || got.String() != "768Mi" || g.Spec.Resources.Limits.Memory().String() != "256Mi" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestPodsCanRegisterOnlyTheirChecks(t *testing.T) {
	s := devconsul.New(devconsul.Options{AllowCheck: checkURL.MatchString, NoChecks: true})
	defer s.Close()
	for url, want := range map[string]int{
		"http://192.0.2.1:6480/role/redis-shop-6379?tag=master": http.StatusOK,
		"http://192.0.2.1:6480/role/sentinel-shop-26379?tag=":   http.StatusOK,
		"http://[2001:db8::1]:6481/ready/shop":                  http.StatusOK,
		"http://192.0.2.1:80/role/a?tag=":                       http.StatusBadRequest,
		"http://192.0.2.1:6481/ready/../metrics":                http.StatusBadRequest,
		"http://192.0.2.1:6481/ready/a@example.test":            http.StatusBadRequest,
	} {
		w, body := httptest.NewRecorder(), fmt.Sprintf(`{"Name": "a", "Check": {"HTTP": %q, "Interval": "2s"}}`, url)
		s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPut, "/v1/agent/service/register", strings.NewReader(body)))
		if w.Code != want {
			t.Errorf("%s: status %d, want %d", url, w.Code, want)
		}
	}
}
