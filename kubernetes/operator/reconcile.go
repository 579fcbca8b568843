package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	// retryDelay is the delay after a failure.
	retryDelay = 5 * time.Second
	// idleInterval bounds the time between passes, since reports age and backups become overdue. settledInterval
	// applies to a settled group, whose faults all arrive through watches.
	idleInterval, settledInterval = time.Minute, 5 * time.Minute
)

// pass is one reconciliation of one resource.
type pass struct {
	*operator
	g     group
	fleet *openFleet
	state fleet.State
	// members are those that the spec needs. passwords and current hold the wanted and the valid passwords.
	members            []string
	passwords, current map[string]string
	// poll is set if the pass depends on something that is not watched, such as Events.
	poll bool
	// waits lists what keeps the group from matching the spec. So does background, but no deployment should wait for that.
	waits, background []string
	// startedChange means that state lacks an operation that the pass has started.
	startedChange bool
	// lacksPassword means that a password's Secret is missing or unusable. Another controller may be about to write it.
	lacksPassword bool
	claims        claimStates
	// warnings lists what is accepted in the spec, but risky or without effect.
	warnings []string
	// spread is the condition Spread, if it is known.
	spread metav1.Condition
	// refusedClaim is why a claim could not be expanded.
	refusedClaim error
}

// Reconcile implements reconcile.Reconciler.
func (o *operator) Reconcile(ctx context.Context, r reconcile.Request) (reconcile.Result, error) {
	var resource v1alpha1.RedisGroup
	err := o.cached.Get(ctx, r.NamespacedName, &resource)
	if apierrors.IsNotFound(err) || resource.DeletionTimestamp != nil {
		o.fleets.close(r.NamespacedName)
		return reconcile.Result{}, nil
	} else if err != nil {
		return reconcile.Result{}, err
	}
	p := &pass{operator: o, g: group{RedisGroup: resource.DeepCopy(), Options: o.Options}}
	failure := p.run(ctx)
	if errors.Is(failure, errTakenOver) { // the status is the successor's
		return reconcile.Result{}, failure
	}
	if err := p.report(ctx, &resource, failure); apierrors.IsConflict(err) { // the cache lags
		return reconcile.Result{RequeueAfter: 100 * time.Millisecond}, nil
	} else if err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	if failure != nil || p.poll {
		return reconcile.Result{RequeueAfter: retryDelay}, nil
	}
	if p.g.settled() {
		return reconcile.Result{RequeueAfter: settledInterval}, nil
	}
	return reconcile.Result{RequeueAfter: idleInterval}, nil
}

// settled reports whether the group is ready, matches its spec and has no backups to check.
func (g group) settled() bool {
	return g.Spec.Backup == nil && meta.IsStatusConditionTrue(g.Status.Conditions, v1alpha1.Ready) &&
		meta.IsStatusConditionFalse(g.Status.Conditions, v1alpha1.Progressing)
}

func (p *pass) run(ctx context.Context) (err error) {
	problem := p.g.validate()
	if problem == nil {
		p.passwords, problem = p.readPasswords(ctx)
		p.lacksPassword = problem != nil
	}
	if problem != nil && p.g.Status.Health == "" {
		return problem
	}
	// An existing group needs its store and coordinator even while its resource is invalid.
	key, err := p.ensureKey(ctx)
	if err != nil {
		return err
	}
	f, err := p.fleets.get(ctx, p.g, key, p.takeOver)
	if err != nil {
		return err
	}
	if p.state, err = records.LoadState(ctx, f.target.Client, p.g.Name, time.Now(), true); err != nil {
		return err
	}
	p.fleet, p.g.layout = f, p.state.Groups[p.g.Name].Cluster
	if p.claims, err = p.readClaimStates(ctx); err != nil {
		return err
	}
	// The coordinator has to know of a cordon before the switchover, or it could return the master to that node.
	if err := p.publishLocations(ctx, f.target.Client); err != nil {
		return err
	}
	ended := p.endJobs(ctx)
	hibernates, refused := p.shouldHibernate(ctx)
	if hibernates {
		return errors.Join(ended, problem, p.hibernate(ctx))
	}
	if p.g.hibernating() { // it cannot finish, so the group serves again
		p.g.Status.Health = string(fleet.GroupDown)
	}
	if problem != nil {
		return errors.Join(ended, problem, p.leaveCordonedNodes(ctx), p.checkExistingBackups(ctx))
	}
	return errors.Join(ended, refused, p.maintain(ctx))
}

// maintain brings the group and its objects in line with a valid resource.
func (p *pass) maintain(ctx context.Context) error {
	p.members, p.current = p.g.wantedMembers(p.state), p.currentPasswords(ctx)
	p.warnings = append(p.warnings, p.zoneWarnings(ctx)...)
	for _, name := range []string{p.g.account() + backupSuffix, p.g.account()} {
		account, err := ensure(ctx, p, &corev1.ServiceAccount{ObjectMeta: p.g.meta(name, "")})
		if err != nil {
			return err
		}
		p.g.accountUID = account.UID
	}
	if err := p.deriveMaxmemory(ctx); err != nil {
		return err
	}
	if needed, err := p.takeOverVolumes(ctx); needed || err != nil {
		return err
	}
	if p.g.Status.Initialized && p.removed() { // the records may be lost, and the other objects depend on them
		return p.changeGroup(ctx)
	}
	// A refused change must not keep the other objects from being maintained.
	return errors.Join(p.leaveCordonedNodes(ctx), p.changeGroup(ctx), p.rotatePasswords(ctx), p.expose(ctx),
		p.publishConnection(ctx), p.publishCertificate(ctx), p.ensureBudgets(ctx), p.maintainClaims(ctx), p.serveClients(ctx),
		p.scheduleBackups(ctx), p.removeOutdatedInitJobs(ctx))
}

// serveClients copies the initial data, and then starts the proxies.
func (p *pass) serveClients(ctx context.Context) error {
	service, err := ensure(ctx, p, p.g.clientService())
	if err != nil {
		return err
	}
	if p.g.Spec.Init != nil {
		if done, err := p.copyInitialData(ctx); !done {
			return err
		}
	}
	p.g.Status.Initialized = p.g.Status.Initialized || p.serving()
	want, err := p.g.proxyDeployment(service.Spec.ClusterIP, p.tlsOnly())
	if err != nil {
		return err
	}
	d, err := ensure(ctx, p, want)
	if err != nil {
		return err
	}
	if d.Status.ObservedGeneration < d.Generation || d.Status.UpdatedReplicas < p.g.Spec.Proxies || d.Status.ReadyReplicas < p.g.Spec.Proxies {
		p.waitFor("the proxies" + p.whyNoProxies(ctx, d))
	}
	return errors.Join(p.publishRoute(ctx), p.forgetProxies(ctx))
}

func (p *pass) ensureBudgets(ctx context.Context) error {
	var names []string
	for _, budget := range p.g.budgets(len(p.neededMembers()), p.state.Groups[p.g.Name].Cluster) {
		if _, err := ensure(ctx, p, budget); err != nil {
			return err
		}
		names = append(names, budget.Name)
	}
	return p.prune(ctx, &policyv1.PodDisruptionBudgetList{}, "", names...)
}

// removed reports whether the fleet's spec lacks the group, as after redfleet group remove.
func (p *pass) removed() bool { return p.state.Spec == nil || len(p.state.Spec.Spec.Groups) == 0 }

func (p *pass) serving() bool { return p.state.Groups[p.g.Name].Phase == fleet.PhaseServing }

// tlsOnly reports whether the spec asks for TLS only, and the group is not still changing to it.
func (p *pass) tlsOnly() bool {
	return p.g.Spec.TLS == string(fleet.TLSOn) && (!p.serving() || p.state.Groups[p.g.Name].TLS.Stage == fleet.TLSOn)
}

func (p *pass) isOpen(matches func(fleet.Operation) bool) bool {
	return slices.ContainsFunc(operation.Open(p.state), matches)
}

func (p *pass) rolling() bool {
	return p.isOpen(func(op fleet.Operation) bool { return op.Kind == fleet.OperationRollout })
}

func (p *pass) waitFor(what string) { p.waits = append(p.waits, "waiting for "+what) }

// started records an Event for a change that has begun.
func (p *pass) started(action, what string) {
	p.events.Eventf(p.g.RedisGroup, nil, corev1.EventTypeNormal, action, action, "Started %s", what)
	p.startedChange = true
	p.waitFor(what)
}
