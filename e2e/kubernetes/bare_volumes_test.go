//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const takeOverAnnotation = "redfleet.io/takeOverVolumes"

var offeredKey = regexp.MustCompile(takeOverAnnotation + `=(\w+)`)

// bareCopy is a group that has only snapshots of the volumes of source, which keeps running.
type bareCopy struct {
	*group
	source *group
	writer *writer
	spec   string
	// allowed has the pods that may connect to the source.
	allowed []string
}

// The copy has the source's password, so that only the addresses keep them apart.
func TestBareVolumesOfASentinelGroup(t *testing.T) {
	const spec, password = redis8 + ", proxies: 1, passwordSecret: {name: own}", "a-password-that-is-kept-in-git"
	source := newGroup(t)
	source.kubectl("create secret generic own --from-literal=password=" + password)
	errtest.Must(t, source.apply(spec))
	source.awaitSettled(3)
	master := source.master()
	c := source.snapshot(spec, workload{}, master, source.replicaOf(master))
	c.kubectl("create secret generic own --from-literal=password=" + password)
	lostKey := c.takeOver("sentinel", 3)
	if c.secret("password") != password {
		t.Error("the group does not have the resource's password")
	}

	// The next rebuild finds the annotation in Git.
	c.deleteResource()
	c.kubectl("delete secret/shop-key secret/shop-state")
	manifest := fmt.Sprintf(`{apiVersion: redfleet.io/v1alpha1, kind: RedisGroup,
		metadata: {name: shop, annotations: {%s: %s}}, spec: {%s}}`, takeOverAnnotation, lostKey, spec)
	errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+c.namespace))
	if c.awaitOffer() == lostKey {
		t.Error("the annotation of the last takeover matches again")
	}
}

func TestBareVolumesOfASynchronousGroup(t *testing.T) {
	const spec = redis8 + ", proxies: 1, durability: synchronous, tls: both, " +
		"users: [{name: app, commands: [+@all], keys: ['~*']}]"
	source := startGroup(t, spec)
	c := source.snapshot(spec, workload{}, source.master(), "")
	c.takeOver("synchronous", 3)
	c.kubectl("wait --for=create secret/shop-tls")
	for owner, valid := range map[*group]bool{c.group: true, source: false} {
		for user, entry := range map[string]string{"default": "password", "app": `password\.app`} {
			options := c.options(c.master())
			options.Username, options.Password = user, owner.secret(entry)
			if err := c.connect(options).Ping(t.Context()).Err(); (err == nil) != valid {
				t.Errorf("the password of %s in %s must be valid: %t, but got %v", user, owner.namespace, valid, err)
			}
		}
	}
	client := c.connect(c.withTLS(c.options("shop")))
	c.await(func() error { return client.Get(t.Context(), "copy").Err() })
}

// The volumes name a member that the resource lacks, and have been through a rollout.
func TestBareVolumesOfALargerGroup(t *testing.T) {
	const spec = redis8 + ", proxies: 1, soak: 1s"
	source := newGroup(t)
	errtest.Must(t, source.apply(spec+", members: 4"))
	source.awaitSettled(4)
	errtest.Must(t, source.apply(spec+", members: 4, resources: {limits: {memory: 1Gi}}"))
	source.awaitSettled(4)
	source.snapshot(spec, workload{}, "shop-0", "shop-1").takeOver("larger", 3)
}

func TestBareVolumesOfACluster(t *testing.T) {
	const spec = redis8 + ", proxies: 1, topology: cluster"
	source := newGroup(t)
	errtest.Must(t, source.apply(spec))
	source.awaitSettled(6)
	masters, err := source.masters()
	errtest.Must(t, err)
	c := source.snapshot(spec, workload{sharded: true}, masters[0], source.replicaOf(masters[1]))
	c.takeOver("cluster", 6)
	if got, want := c.slotOwners(), source.slotOwners(); !maps.Equal(got, want) {
		t.Errorf("the slots belong to %v, want %v", got, want)
	}
}

// snapshot copies the volumes to a new namespace. That of the member stale lacks the last writes, and that of the member
// missing is not copied.
func (g *group) snapshot(spec string, load workload, stale, missing string) bareCopy {
	g.t.Helper()
	c := bareCopy{group: newGroup(g.t), source: g, spec: spec, writer: g.startWriter(load)}
	c.writer.Stop()
	clone := func(member string) {
		claim := g.export("persistentvolumeclaims --selector=redfleet.io/member=" + member)
		errtest.Must(g.t, cluster.Apply(g.t.Context(), claim, "--namespace="+c.namespace))
	}
	clone(stale)
	client := g.connect(g.options("shop"))
	for n := range laterKeys {
		errtest.Must(g.t, client.Set(g.t.Context(), fmt.Sprint("later:", n), n, 0).Err())
	}
	for _, member := range g.members() {
		if member != stale && member != missing {
			g.awaitLaterKeys(member)
			clone(member)
		}
	}
	c.kubectl("label persistentvolumeclaims --all app.kubernetes.io/managed-by- app.kubernetes.io/instance- redfleet.io/member-")
	c.allowed = g.earlierPods()
	return c
}

// laterKeys is how many keys are written after the first snapshot.
const laterKeys = 100

// awaitLaterKeys waits until a member's AOF has some of those keys, and it has as many keys as its master.
func (g *group) awaitLaterKeys(member string) {
	g.t.Helper()
	options, dir := g.options(member), g.volumeDir(member)
	server := g.connect(options)
	if host := infoField(server.Info(g.t.Context(), "replication").Val(), "master_host"); host != "" {
		upstream := *options
		upstream.Addr = host + ":6379"
		want := g.connect(&upstream).DBSize(g.t.Context()).Val()
		g.await(func() error {
			if got, err := server.DBSize(g.t.Context()).Result(); err != nil || got != want {
				return fmt.Errorf("%s has %d of %d keys: %w", member, got, want, err)
			}
			return nil
		})
	}
	g.await(func() error {
		if !strings.Contains(dataFiles(g.t, dir), "later:") {
			return fmt.Errorf("the AOF of %s lacks the last writes", member)
		}
		return nil
	})
}

// takeOver creates the resource, and checks that it waits for the annotation, and then serves the newest data without ever
// connecting to the source. It returns the annotation's value.
func (c bareCopy) takeOver(kind string, members int) (lostKey string) {
	t := c.t
	t.Helper()
	services := strings.Fields(c.source.kubectl("get services --output=jsonpath={.items[*].spec.clusterIP}"))
	files := map[string]string{}
	for volume := range strings.FieldsSeq(c.kubectl("get pvc --output=jsonpath={.items[*].spec.volumeName}")) {
		files[volume] = dataFiles(t, cluster.VolumeDir(volume))
	}
	errtest.Must(t, c.apply(c.spec))
	lostKey = c.awaitOffer()
	t.Log(c.resource().condition("Progressing").Message)
	for volume, before := range files {
		if before == "" || dataFiles(t, cluster.VolumeDir(volume)) != before {
			t.Errorf("the data files on %s are missing, or have changed without the annotation", volume)
		}
	}

	began := time.Now()
	c.kubectl("annotate redisgroup/shop %s=%s", takeOverAnnotation, lostKey)
	c.await(func() error {
		if own := checkConnections(t, c.allowed, services); own == 0 {
			t.Fatal("the nodes do not list even the source's own connections")
		}
		if r := c.resource(); r.condition("Available").Status != "True" {
			return fmt.Errorf("the resource is %+v", r)
		}
		return nil
	})
	client := c.connect(c.options("shop"))
	c.await(func() error { return client.Set(t.Context(), "copy", 1, 0).Err() })
	serving := took("serving", began, 30*time.Second)
	c.awaitSettled(members)
	checkConnections(t, c.allowed, services)
	for n := range laterKeys {
		if err := client.Get(t.Context(), fmt.Sprint("later:", n)).Err(); err != nil {
			t.Fatalf("write %d after the first snapshot: %v", n, err)
		}
	}
	if err := c.source.connect(c.source.options("shop")).Get(t.Context(), "copy").Err(); !errors.Is(err, goredis.Nil) {
		t.Errorf("the source must lack the copy's key, but got %v", err)
	}
	if claims := c.kubectl("get pvc --selector=redfleet.io/member --output=name"); len(strings.Fields(claims)) < members {
		t.Errorf("only these claims have the group's labels: %s", claims)
	}
	c.awaitOutput("Warning", "get events --field-selector=reason=VolumesTakenOver --output=jsonpath={.items[*].type}")
	c.writer.group = c.group
	c.writer.report("bare-volumes", 0, "group="+kind, serving)
	return lostKey
}

// awaitOffer waits until the resource explains the takeover with no server running, and returns the annotation's value.
func (g *group) awaitOffer() string {
	g.t.Helper()
	g.awaitMessage("Progressing", takeOverAnnotation)
	r := g.resource()
	offer := offeredKey.FindStringSubmatch(r.condition("Progressing").Message)
	if offer == nil || r.Status.Members > 0 || r.condition("Stalled").Status != "True" {
		g.t.Fatalf("the group does not wait for the annotation: %+v", r)
	}
	return offer[1]
}

func (g *group) volumeDir(member string) string {
	g.t.Helper()
	return cluster.VolumeDir(g.kubectl("get pvc/data-%s-0 --output=jsonpath={.spec.volumeName}", member))
}

// dataFiles returns the content of the AOF on a volume.
func dataFiles(t *testing.T, volume string) string {
	t.Helper()
	var all []byte
	paths, _ := filepath.Glob(filepath.Join(volume, "redfleet/redis-shop-6379/appendonlydir/*"))
	for _, path := range paths {
		content, err := os.ReadFile(path)
		errtest.Must(t, err)
		all = append(all, content...)
	}
	return string(all)
}

// replicaOf returns a member that follows master.
func (g *group) replicaOf(master string) string {
	g.t.Helper()
	address, members := g.options(master).Addr, g.members()
	return members[slices.IndexFunc(members, func(member string) bool {
		info := g.connect(g.options(member)).Info(g.t.Context(), "replication").Val()
		return infoField(info, "master_host")+":6379" == address
	})]
}

// slotOwners returns the sorted node IDs of each range of slots.
func (g *group) slotOwners() map[[2]int]string {
	g.t.Helper()
	ranges, err := g.connect(g.options("shop-0")).ClusterSlots(g.t.Context()).Result() //nolint:staticcheck // it omits failed nodes
	errtest.Must(g.t, err)
	owners := map[[2]int]string{}
	for _, r := range ranges {
		var ids []string
		for _, node := range r.Nodes {
			ids = append(ids, node.ID)
		}
		slices.Sort(ids)
		owners[[2]int{r.Start, r.End}] = strings.Join(ids, " ")
	}
	return owners
}
