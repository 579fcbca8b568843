//go:build e2e

package scale

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The Leases of the operator and the API server take 36 writes a minute, so the test cannot pass with fewer than 50.
// On a slow host, 50 resources take most of a core. The default leaves room for bursts, because the simulated servers miss
// the agents' timeouts when the host is saturated.
var resources = flag.Int("resources", min(200, max(50, 30*runtime.NumCPU())), "the number of resources, from 50 to 250")

const (
	// The operator's peak resident memory is limited to these bytes, which makes 500 MB for 200 resources.
	baseMemory, memoryPerResource = 100e6, 2e6

	changeGoal = 2 * time.Second
	// formingTurn and restingTurn pace the polls of all agents together, which would otherwise take the whole host.
	formingTurn, restingTurn = 5 * time.Millisecond, 15 * time.Millisecond

	scrapeInterval = 5 * time.Second
	operatorURL    = "http://127.0.0.1:8080/metrics"
)

func TestManyResources(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // trades the models' memory for CPU
	ctx, abort := context.WithCancel(t.Context())
	defer abort()
	m := &model{cluster: startCluster(t, abort), log: logrus.New(),
		forming: time.NewTicker(formingTurn), resting: time.NewTicker(restingTurn)}
	m.log.SetOutput(newLog(t, "pods"))
	t.Cleanup(m.running.Wait)
	began := time.Now()
	groups := m.createAll(ctx, t)
	created := time.Since(began)
	timed := groups[len(groups)-5:]
	for _, g := range timed {
		g.throttle(nil)
	}
	time.Sleep(15 * time.Second) // sentinels learn about their replicas every 10 s
	for _, g := range groups {
		for _, n := range g.nodes {
			errtest.Must(t, await(ctx, time.Second, n.CheckTracked))
		}
	}

	rest := m.measureRest(t, groups)
	changed := m.timeChanges(t, timed)
	m.checkLostAgent(t, groups[0])
	memory := peakMemory(t, m.operator)
	own, err := get(t.Context(), http.DefaultClient, operatorURL)
	errtest.Must(t, err)
	t.Log(regexp.MustCompile(`(?m)^(go_goroutines|go_memstats_(next_gc|stack_inuse)_bytes|process_open_fds) .*`).FindAllString(own, -1))
	fmt.Printf("kube case=%d-resources change_ms=%d change_goal_ms=%d writes_per_minute=%.0f reads_per_minute=%.0f "+
		"rss_mb=%.0f cpu_percent=%.1f all_ready_s=%.0f\n", *resources, changed.Milliseconds(), changeGoal.Milliseconds(),
		rest.writes, rest.reads, memory/1e6, rest.cpu, created.Seconds())
	if rest.writes > float64(*resources) {
		t.Errorf("%.0f writes a minute at rest; the limit is %d", rest.writes, *resources)
	}
	if maxMemory := baseMemory + memoryPerResource*float64(*resources); memory > maxMemory {
		t.Errorf("the operator used up to %.0f MB; the limit is %.0f", memory/1e6, maxMemory/1e6)
	}
}

// createAll returns the ready groups. Each name exists in both namespaces.
func (m *model) createAll(ctx context.Context, t *testing.T) (groups []*group) {
	namespaces := []string{"east", "west"}
	for _, name := range namespaces {
		errtest.Must(t, m.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}))
	}
	creating, unfailed := errgroup.WithContext(ctx)
	creating.SetLimit(runtime.NumCPU()) // more would starve the modelled pods
	for i := 0; i < *resources && unfailed.Err() == nil; i++ {
		g := &group{number: i}
		g.Namespace, g.Name = namespaces[i%2], fmt.Sprint("shop", i/2)
		g.Spec.Image, g.Spec.DownAfter = "redis", "60s" // the models compete for CPU
		groups = append(groups, g)
		creating.Go(func() error {
			err := m.create(ctx, g)
			if g.throttle(m.resting); err == nil && i%20 == 19 {
				t.Logf("resource %d is ready; the operator has used %s of CPU and %.0f MB", i+1, cpuTime(t, m.operator),
					peakMemory(t, m.operator)/1e6)
			}
			return err
		})
	}
	errtest.Must(t, creating.Wait())
	return groups
}

func (g *group) throttle(turns *time.Ticker) {
	for _, n := range g.nodes {
		if n != nil {
			n.Turns.Store(turns)
		}
	}
}

// usage has the API requests of all clients in a minute, and the operator's share of one core in percent.
type usage struct{ reads, writes, cpu float64 }

// measureRest measures one minute, in which it scrapes the metrics as the PodMonitor does. All groups must be healthy.
func (m *model) measureRest(t *testing.T, groups []*group) (u usage) {
	reads, before := m.requests(t)
	if min(before["secrets"], before["statefulsets"]) < float64(len(groups)) {
		t.Fatalf("the count of writes lacks those that created the groups: %v", before)
	}
	began, cpu := time.Now(), cpuTime(t, m.operator)
	for tick := time.Tick(scrapeInterval); time.Since(began) < time.Minute; <-tick {
		metrics := scrape(t)
		serving := metrics.resources("redfleet_group_state", `state="serving"`)
		if trouble := metrics.lines("redfleet_trouble"); len(serving) != len(groups) || len(trouble) > 0 {
			t.Errorf("%d of %d resources are serving, with the trouble %.1000s and the failing checks %.1000s",
				len(serving), len(groups), fmt.Sprint(trouble), fmt.Sprint(metrics.lines("redfleet_group_check_failed")))
		}
	}
	took := time.Since(began)
	u.cpu = 100 * (cpuTime(t, m.operator) - cpu).Seconds() / took.Seconds()
	readsAfter, after := m.requests(t)
	u.reads = (readsAfter - reads) / took.Minutes()
	for resource, count := range after {
		if count -= before[resource]; count > 0 {
			u.writes += count / took.Minutes()
			t.Logf("at rest: %.0f writes to %s", count, resource)
		}
	}
	for _, g := range groups {
		errtest.Must(t, m.checkSettled(t.Context(), g))
	}
	return u
}

// timeChanges edits a directive of each group in turn, and returns the longest time until all its servers had it.
func (m *model) timeChanges(t *testing.T, groups []*group) (longest time.Duration) {
	patch := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"config": {"timeout": 300}}}`))
	for _, g := range groups {
		began := time.Now()
		errtest.Must(t, m.Patch(t.Context(), &g.RedisGroup, patch))
		for _, n := range g.nodes {
			errtest.Must(t, await(t.Context(), 10*time.Millisecond, func() error {
				if has := n.Server().Setting("timeout"); has != "300" {
					return fmt.Errorf("a server of %s/%s has the timeout %s", g.Namespace, g.Name, has)
				}
				return nil
			}))
		}
		t.Logf("a change reached %s/%s in %s", g.Namespace, g.Name, time.Since(began))
		longest = max(longest, time.Since(began))
		errtest.Must(t, await(t.Context(), 250*time.Millisecond, func() error { return m.checkSettled(t.Context(), g) }))
	}
	return longest
}

// checkLostAgent stops an agent. Only the store's checks can notice that before its session expires, four minutes
// later. The metrics must blame its resource, and not the one with the same name.
func (m *model) checkLostAgent(t *testing.T, g *group) {
	g.stop[0]()
	want := []string{g.Namespace + "/" + g.Name}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	errtest.Must(t, await(ctx, 2*time.Second, func() error {
		if got := scrape(t).resources("redfleet_trouble", `trouble="NodeGone"`); !slices.Equal(got, want) {
			return fmt.Errorf("the metrics report a lost node in %q, want %q", got, want)
		}
		return nil
	}))
}

// exposition is the text of a scrape.
type exposition string

func scrape(t *testing.T) exposition {
	text, err := get(t.Context(), http.DefaultClient, operatorURL+"/groups")
	errtest.Must(t, err)
	return exposition(text)
}

func (e exposition) lines(metric string) []string {
	return slices.DeleteFunc(strings.Split(string(e), "\n"), func(l string) bool { return !strings.HasPrefix(l, metric+"{") })
}

var resourceLabels = regexp.MustCompile(`\bfleet="(\w+)".*\bnamespace="(\w+)".* 1$`)

// resources returns NAMESPACE/NAME for each series of the metric that has the label and the value 1.
func (e exposition) resources(metric, label string) (found []string) {
	for _, line := range e.lines(metric) {
		if m := resourceLabels.FindStringSubmatch(line); m != nil && strings.Contains(line, label) {
			found = append(found, m[2]+"/"+m[1])
		}
	}
	return found
}

func cpuTime(t *testing.T, pid int) time.Duration {
	const tick = 10 * time.Millisecond
	return time.Duration(procNumber(t, pid, "stat", `\)(?: \S+){11} (\d+)`)+procNumber(t, pid, "stat", `\)(?: \S+){12} (\d+)`)) * tick
}

func peakMemory(t *testing.T, pid int) float64 {
	return 1024 * procNumber(t, pid, "status", `VmHWM:\s+(\d+) kB`)
}

func procNumber(t *testing.T, pid int, file, pattern string) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	errtest.Must(t, err)
	m := regexp.MustCompile(pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("the operator has exited: %s", text)
	}
	number, err := strconv.ParseFloat(string(m[1]), 64)
	errtest.Must(t, err)
	return number
}
