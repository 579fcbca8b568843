package machine

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/e2e/harness/overlay"
)

// maxNodes keeps a lab below the inotify instance limit (usually 128). Each node's systemd uses
// several.
const maxNodes = 15

// Options configures a lab. The zero value selects bookworm nodes.
type Options struct {
	// Dir holds the labs' directories and defaults to "machines" in redfleet's cache. It must
	// support overlays, so it cannot be on an overlay itself.
	Dir string
	// Suite is the nodes' Debian suite. The default is bookworm.
	Suite string
	// Engines selects the installed engines. The default is SuiteEngines.
	Engines Engines
	// Packages lists extra packages for the base image.
	Packages []string
	// Consul is the nodes' Consul binary. The default comes from .ci/fetch/consul.
	Consul string
	// ConsulServers is how many of the first nodes are Consul servers. The default is 3.
	ConsulServers int
	// Bare provides only a network, a directory and cleanup for Lab.Run. No base image is built,
	// and Create fails.
	Bare bool
	// Log receives progress messages. It may be nil.
	Log logrus.FieldLogger
}

// Lab is a network of nodes. It is safe for concurrent use.
type Lab struct {
	// ID is unique on the host and names the lab's cgroups, machines and directory.
	ID string

	options Options
	log     logrus.FieldLogger
	dir     string
	base    string
	unlock  func()
	closed  context.Context // canceled by Close to stop all commands
	close   context.CancelCauseFunc

	mu         sync.Mutex
	nodes      []*Node
	taken      int // addresses assigned
	partitions partitions
}

// New creates an empty lab, building the base image if it is not cached (about a minute). It also
// removes labs in o.Dir whose owner has exited. The caller must call Close.
func New(ctx context.Context, o Options) (*Lab, error) {
	if err := checkHost(); err != nil {
		return nil, err
	}
	cache, err := cacheDir()
	if err != nil {
		return nil, err
	}
	if err := o.fill(ctx, cache); err != nil {
		return nil, err
	}
	image := ""
	if !o.Bare {
		if image, err = base(ctx, cache, newRecipe(o), o.Log); err != nil {
			return nil, err
		}
	}
	l := &Lab{options: o, log: o.Log, base: image}
	l.closed, l.close = context.WithCancelCause(context.Background())
	if err := l.claim(ctx); err != nil {
		return nil, err
	}
	if err := l.makeNetwork(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("the lab's network: %w", err), l.Close())
	}
	return l, nil
}

// Prepare builds the base image for o ahead of New, unless it is cached, and returns its directory.
func Prepare(ctx context.Context, o Options) (string, error) {
	if err := checkHost(); err != nil {
		return "", err
	}
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	if err := o.fill(ctx, cache); err != nil {
		return "", err
	}
	return base(ctx, cache, newRecipe(o), o.Log)
}

func (o *Options) fill(ctx context.Context, cache string) error {
	if o.Log == nil {
		quiet := logrus.New()
		quiet.SetLevel(logrus.PanicLevel)
		o.Log = quiet
	}
	if o.Dir == "" {
		o.Dir = filepath.Join(cache, "machines")
	}
	if o.Suite == "" {
		o.Suite = "bookworm"
	}
	if o.ConsulServers == 0 {
		o.ConsulServers = 3
	}
	if o.Consul == "" && !o.Bare {
		binary, err := ConsulBinary(ctx)
		if err != nil {
			return err
		}
		o.Consul = binary
	}
	return nil
}

// cacheDir returns $XDG_CACHE_HOME/redfleet or ~/.cache/redfleet.
func cacheDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("no place for the base image: %w; set HOME or XDG_CACHE_HOME", err)
	}
	return filepath.Join(dir, "redfleet"), nil
}

// claim removes abandoned labs, creates this lab's directory and takes the lock that marks it as in
// use.
func (l *Lab) claim(ctx context.Context) error {
	if err := os.MkdirAll(l.options.Dir, 0o700); err != nil {
		return fmt.Errorf("the parent directory of labs: %w", err)
	}
	if err := overlay.Check(l.options.Dir); err != nil && !l.options.Bare {
		return fmt.Errorf("nodes cannot start: %w, or set XDG_CACHE_HOME to a directory on a disk", err)
	}
	unlock, err := lock(ctx, filepath.Join(l.options.Dir, ".lock"))
	if err != nil {
		return fmt.Errorf("waiting for another run's lock in %s: %w", l.options.Dir, err)
	}
	defer unlock()
	if err := sweep(l.options.Dir, l.log); err != nil {
		return err
	}
	var random [2]byte
	_, _ = rand.Read(random[:]) // never fails
	l.ID = runPrefix() + hex.EncodeToString(random[:])
	l.dir = filepath.Join(l.options.Dir, l.ID)
	if err := os.Mkdir(l.dir, 0o700); err != nil {
		return fmt.Errorf("the lab directory: %w", err)
	}
	if l.unlock, err = lock(ctx, filepath.Join(l.dir, "lock")); err != nil {
		return errors.Join(fmt.Errorf("the lab's lock: %w", err), os.RemoveAll(l.dir))
	}
	return nil
}

// Dir returns the lab's private directory, which tests may also use. Close removes it.
func (l *Lab) Dir() string { return l.dir }

// Close removes the nodes, network and directory in any state, waiting up to about 30 s. Running
// commands fail. Close may be called twice.
func (l *Lab) Close() error {
	l.close(errors.New("the lab was closed"))
	l.mu.Lock()
	nodes := slices.Clone(l.nodes)
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() { errs[i] = n.Destroy(ctx) })
	}
	all.Wait()
	// The errors from Destroy matter only if this fails too.
	if err := remove(l.dir); err != nil {
		return fmt.Errorf("removing lab %s: %w", l.ID, errors.Join(append(errs, err)...))
	}
	l.unlock()
	return nil
}

// nodeName matches names that fit a host name and a link name (15 characters).
var nodeName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,11}$`)

// add registers a node and assigns its address.
func (l *Lab) add(name string) (*Node, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed.Err() != nil:
		return nil, context.Cause(l.closed)
	case l.options.Bare:
		return nil, errors.New("a bare lab has no nodes: make one without Options.Bare")
	case !nodeName.MatchString(name) || name == bridge || name == "lo":
		return nil, fmt.Errorf("a node cannot be named %q: take up to 12 of a-z, 0-9 and -, a letter first, and neither lo nor %s", name, bridge)
	case slices.ContainsFunc(l.nodes, func(n *Node) bool { return n.Name == name }):
		return nil, fmt.Errorf("there is a node %s already", name)
	case len(l.nodes) >= maxNodes:
		return nil, fmt.Errorf("a lab has at most %d nodes (the kernel's inotify instances end there): destroy one first", maxNodes)
	case l.taken >= 200:
		return nil, errors.New("the lab has given out all its addresses; make a new lab")
	}
	l.taken++
	n := &Node{
		Name: name, Address: address(l.taken), lab: l, number: l.taken,
		dir: filepath.Join(l.dir, "nodes", name),
	}
	l.nodes = append(l.nodes, n)
	return n, nil
}

func (l *Lab) forget(n *Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodes = slices.DeleteFunc(l.nodes, func(other *Node) bool { return other == n })
}

// address returns the address of a node. Numbers start at 1.
func address(number int) netip.Addr {
	return netip.AddrFrom4([4]byte{198, 51, 100, byte(10 + number)})
}
