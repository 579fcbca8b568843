package operator

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	coordinationv1 "k8s.io/api/coordination/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/kubernetes/store"
)

// coordinatorName is the name of every fleet's coordinator.
const coordinatorName = "operator"

// checkURL matches the checks of agents and proxies, so that a pod cannot make the operator request other URLs.
var checkURL = regexp.MustCompile(`^http://([\d.]+|\[[\da-f:]+\]):(6480/role/[\w-]+\?tag=[\w-]*|6481/ready/[\w-]+)$`)

// isProxyCheck reports whether a check is a proxy's. Its result only serves Consul's DNS, so it is not run.
func isProxyCheck(url string) bool { return strings.Contains(url, ":6481/ready/") }

// openFleet is a resource's store and coordinator. Only its reconciliation uses the fields from attempt on.
type openFleet struct {
	// identity changes with everything that the fleet was opened with.
	identity string
	target   admin.Fleet
	key      secret.Key
	handler  http.Handler
	latest   *latestRecords
	// ended is closed when the store was fenced or the coordinator failed.
	ended <-chan struct{}
	close func()

	// attempt identifies the spec of the last apply, and failure is its error. It is retried at retryAt.
	attempt string
	failure error
	retryAt time.Time
	// warnings are those of the last successful apply.
	warnings []string
	// revision is Status.Revision, which the cache may not show yet.
	revision string
	// switchedAt is when a master was last asked to leave a cordoned node.
	switchedAt time.Time
	// silentSince is when each process of an outdated pod stopped responding.
	silentSince map[process]time.Time
}

// fleets holds the open fleets.
type fleets struct {
	client client.Client
	services
	log logrus.FieldLogger
	// changed is called when a fleet's records change.
	changed func(client.ObjectKey)
	// lease is the operator's Lease, and host the name under which this process holds it.
	lease client.ObjectKey
	host  string
	// exclusiveAt returns the time by which the previous leader has stopped.
	exclusiveAt func() time.Time
	// open maps a resource's client.ObjectKey to its *openFleet.
	open        sync.Map
	compressors sync.Pool
}

// storeOf returns the store for a Kubernetes user, or nil.
func (fs *fleets) storeOf(user string) http.Handler {
	account, isAccount := strings.CutPrefix(user, "system:serviceaccount:")
	account, isOurs := strings.CutSuffix(strings.TrimSuffix(account, backupSuffix), accountSuffix)
	namespace, name, _ := strings.Cut(account, ":")
	if f, found := fs.open.Load(client.ObjectKey{Namespace: namespace, Name: name}); found && isAccount && isOurs {
		return f.(*openFleet).handler
	}
	return nil
}

// takeOverFunc prepares a fleet's records before its coordinator or a pod sees them.
type takeOverFunc func(context.Context, *consul.Client) error

// get returns the group's fleet, which it opens if necessary.
func (fs *fleets) get(ctx context.Context, g group, key secret.Key, takeOver takeOverFunc) (*openFleet, error) {
	id, identity := client.ObjectKeyFromObject(g.RedisGroup), hash(g.UID, g.deletesData(), g.Spec.InheritedMetadata, key.FileContent())
	if found, ok := fs.open.Load(id); ok {
		f := found.(*openFleet)
		select {
		case <-f.ended:
		default:
			if f.identity == identity {
				return f, nil
			}
		}
		fs.close(id)
	}
	if err := fs.checkLease(ctx); err != nil {
		return nil, err
	}
	f, err := fs.start(ctx, g, key, takeOver)
	if err != nil {
		return nil, err
	}
	f.identity = identity
	fs.open.Store(id, f)
	return f, nil
}

// checkLease fails if another operator has the Lease. An operator that was frozen keeps reconciling until its renewal
// times out, and would otherwise take the stores back from its successor.
func (fs *fleets) checkLease(ctx context.Context) error {
	var lease coordinationv1.Lease
	if err := fs.client.Get(ctx, fs.lease, &lease); err != nil {
		return err
	}
	if holder := lease.Spec.HolderIdentity; holder == nil || !strings.HasPrefix(*holder, fs.host+"_") {
		return errTakenOver
	}
	return nil
}

func (fs *fleets) close(id client.ObjectKey) {
	if f, found := fs.open.LoadAndDelete(id); found {
		f.(*openFleet).close()
	}
}

// closeAll releases every coordinator's lease, so that the next operator need not wait for it to expire.
func (fs *fleets) closeAll() {
	var closing sync.WaitGroup
	for id := range fs.open.Range {
		closing.Go(func() { fs.close(id.(client.ObjectKey)) })
	}
	closing.Wait()
}

func (fs *fleets) start(ctx context.Context, g group, key secret.Key, takeOver takeOverFunc) (_ *openFleet, err error) {
	id, name, keys := client.ObjectKeyFromObject(g.RedisGroup), g.Name, fleet.KeysOf(g.Name)
	dir, err := os.MkdirTemp("", "fleet-") // the coordinator reads its key from a file
	if err != nil {
		return nil, err
	}
	meta := g.retainedMeta(name + "-state")
	g.inherit(&meta)
	keyFile := filepath.Join(dir, fleetKeyFile)
	var server *devconsul.Server
	if err = os.WriteFile(keyFile, key.FileContent(), 0o600); err == nil {
		server, err = devconsul.Open(ctx, store.Secret{Client: fs.client, Meta: meta},
			devconsul.Options{AllowCheck: checkURL.MatchString, SkipCheck: isProxyCheck, AlternateChecks: true,
				Compressors: &fs.compressors})
	}
	if err != nil {
		_ = os.RemoveAll(dir)
		return nil, err
	}
	config := specfile.CoordinatorConfig{Fleet: name, Name: coordinatorName, KeyFile: keyFile, Consul: specfile.ConsulConfig{Address: "store:8500"}}
	records, _ := consul.New(consul.Options{Address: config.Consul.Address, Transport: server.Transport()}) // these options are valid
	if err := takeOver(ctx, records); err != nil {
		server.Close()
		_ = os.RemoveAll(dir)
		return nil, err
	}
	log := fs.log.WithField("resource", id.String())
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var all sync.WaitGroup
	all.Go(func() {
		defer stop()
		// The Secret fences the previous coordinator's records, but not its commands to the servers.
		if ctxtime.Sleep(running, time.Until(fs.exclusiveAt())) != nil {
			return
		}
		options := coordinator.Options{Config: config.WithDefaults(), Log: log, Transport: server.Transport(),
			Dialer: memberDialer{fs.services, g}, Ephemeral: g.Spec.Storage.Ephemeral}
		if err := coordinator.Run(running, options); err != nil {
			log.WithError(err).Error("the coordinator failed")
		}
	})
	all.Go(func() { audit.Maintain(running, records, keys, log) })
	latest := &latestRecords{}
	all.Go(func() {
		_ = records.WatchPrefix(running, keys.Prefix(), func(e []consul.Entry) {
			if latest.update(keys, e) {
				fs.changed(id)
			}
		})
	})
	all.Go(func() { _ = records.WatchPrefix(running, keys.Routes(), func([]consul.Entry) { fs.changed(id) }) })
	all.Go(func() {
		_ = records.WatchSilent(running, name, func(s map[string]fleet.MissedCheck) { latest.silent.Store(&s); fs.changed(id) })
	})
	all.Go(func() {
		select {
		case <-server.Fenced():
			log.Warn("the Secret with the records was changed elsewhere; loading it again")
			stop()
			fs.changed(id)
		case <-running.Done():
		}
	})
	return &openFleet{
		target: admin.Fleet{Name: name, Client: records, KeyFile: keyFile}, key: key, ended: running.Done(),
		handler: fs.services.withOwnRoutes(g, server), latest: latest,
		close: func() { stop(); all.Wait(); server.Close(); _ = os.RemoveAll(dir) },
	}, nil
}
