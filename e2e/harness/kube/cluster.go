package kube

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/e2e/harness/overlay"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

//go:embed inside.sh
var script []byte

// The parts of a cluster other than its nodes. Each part has its own cgroups and log.
const (
	control   = "control"
	apiServer = "apiserver"
)

// Cluster is a running cluster. All its state is in its directory, so several processes can use it.
type Cluster struct {
	// Dir contains the logs, such as apiserver.log and n1/kubelet.log.
	Dir string

	cache   string   // where .ci/install puts the engines
	cgroups []string // the cluster's directory in each hierarchy
}

// Nodes returns the names of the nodes.
func Nodes() []string { return []string{"n1", "n2", "n3"} }

// Open returns the cluster that Up started in dir.
func Open(dir string) (*Cluster, error) {
	c, err := newCluster(dir)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(c.path("cgroups"))
	if err != nil {
		return nil, fmt.Errorf("no cluster in %s: %w", dir, err)
	}
	c.cgroups = strings.Fields(string(text))
	foreign := func(cgroup string) bool { return !strings.HasPrefix(filepath.Base(cgroup), cgroupPrefix) }
	if len(c.cgroups) == 0 || slices.ContainsFunc(c.cgroups, foreign) {
		return nil, fmt.Errorf("%s does not list the cgroups of a test cluster", c.path("cgroups"))
	}
	return c, nil
}

func newCluster(dir string) (*Cluster, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("a test cluster needs root for namespaces, mounts and cgroups")
	}
	cache, cacheErr := os.UserCacheDir()
	dir, err := filepath.Abs(dir)
	return &Cluster{Dir: dir, cache: filepath.Join(cache, "redfleet")}, errors.Join(cacheErr, err)
}

// Up starts a cluster in dir, which must not exist, and waits until pods can run. The cluster outlives the calling
// process. If Up fails, it removes what it has created.
func Up(ctx context.Context, dir string) (*Cluster, error) {
	c, err := newCluster(dir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(Binaries(), "kubelet")); err != nil {
		return nil, fmt.Errorf("run .ci/install kubernetes: %w", err)
	}
	if err := overlay.Check(filepath.Dir(c.Dir)); err != nil {
		return nil, fmt.Errorf("containerd cannot run: %w, or set TMPDIR (for kubelab, %s) to a path on a disk",
			err, DirVariable)
	}
	if c.cgroups, err = newCgroups(); err != nil {
		return nil, err
	}
	removeAbandoned(c.cgroups)
	if err := os.Mkdir(c.Dir, 0o700); err != nil {
		return nil, err
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("starting Kubernetes: %w\n%s", err, c.logTails()), c.Down())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	err := errors.Join(
		os.WriteFile(c.path("cgroups"), []byte(strings.Join(c.cgroups, "\n")+"\n"), 0o600),
		os.WriteFile(c.path("inside.sh"), script, 0o600),
		c.createClusterCgroups(),
	)
	if err != nil {
		return err
	}
	if err := c.spawn(control, c.unshare("control")...); err != nil {
		return err
	}
	if err := c.awaitReady(ctx, control); err != nil {
		return err
	}
	images, err := c.writeStandIns(ctx)
	if err != nil {
		return err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.Go(func() error { return c.StartAPIServer(groupCtx) })
	for _, node := range Nodes() {
		group.Go(func() error { return c.Boot(groupCtx, node) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := errors.Join(c.Load(ctx, images...), c.createVolumes(ctx)); err != nil {
		return err
	}
	return await(ctx, func() error {
		_, accountErr := c.Kubectl(ctx, "get", "serviceaccount/default")
		_, err := c.Kubectl(ctx, append([]string{"wait", "--for=condition=Ready", "node"}, Nodes()...)...)
		return errors.Join(accountErr, err, c.checkVolumesAvailable(ctx))
	})
}

// Down kills the cluster's processes and removes its cgroups and its directory. Its mounts and network interfaces
// disappear with its namespaces.
func (c *Cluster) Down() error {
	ctx := context.Background()
	if err := c.kill(ctx, ""); err != nil {
		return err
	}
	if err := c.removeCgroups(ctx, ""); err != nil {
		return err
	}
	return os.RemoveAll(c.Dir)
}

// StartAPIServer starts the API server and waits until it is ready.
func (c *Cluster) StartAPIServer(ctx context.Context) error {
	enter, err := c.nsenter(control)
	if err != nil {
		return err
	}
	if err := c.spawn(apiServer, append(enter, "bash", c.path("inside.sh"), "apiserver")...); err != nil {
		return err
	}
	return await(ctx, func() error {
		_, err := c.Kubectl(ctx, "get", "--raw", "/readyz")
		return err
	})
}

// StopAPIServer kills the API server. etcd and all pods keep running.
func (c *Cluster) StopAPIServer(ctx context.Context) error { return c.kill(ctx, apiServer) }

// StallAPIServer suspends the API server for d. Requests wait, and are answered afterwards.
func (c *Cluster) StallAPIServer(d time.Duration) error {
	pids := processes(filepath.Join(c.cgroups[0], apiServer))
	signal := func(s syscall.Signal) (err error) {
		for _, pid := range pids {
			err = errors.Join(err, syscall.Kill(pid, s))
		}
		return err
	}
	err := signal(syscall.SIGSTOP)
	time.Sleep(d)
	return errors.Join(err, signal(syscall.SIGCONT))
}

func (c *Cluster) path(elements ...string) string {
	return filepath.Join(c.Dir, filepath.Join(elements...))
}

// Binaries returns the directory in which .ci/install puts Kubernetes and helm.
func Binaries() string {
	cache, _ := os.UserCacheDir() // without one, no binary is found
	return filepath.Join(cache, "redfleet", "kubernetes-1.34.3", "bin")
}

// awaitReady waits for the file with which inside.sh reports that a part has started, and removes it.
func (c *Cluster) awaitReady(ctx context.Context, part string) error {
	return await(ctx, func() error { return os.Remove(c.path(part + ".ready")) })
}

// logTails returns the end of each log of the control plane and the nodes.
func (c *Cluster) logTails() string {
	var tails strings.Builder
	for _, pattern := range []string{"*.log", "n?/*.log"} {
		names, _ := fs.Glob(os.DirFS(c.Dir), pattern)
		for _, name := range names {
			text, _ := os.ReadFile(c.path(name))
			fmt.Fprintf(&tails, "== %s\n%s\n", name, text[max(0, len(text)-1000):])
		}
	}
	return tails.String()
}

// await calls try until it succeeds, for at most three minutes.
func await(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	return waittest.Every(ctx, 200*time.Millisecond, try)
}
