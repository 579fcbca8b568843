package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// The records of a restored or copied group have the addresses of the original, which accepts the copy's password. This
// file keeps the coordinator and the proxies away from them, and moves the members to their own Services.

// services finds the addresses of a group's members.
type services struct{ cached client.Reader }

func (s services) isOwn(ctx context.Context, g group, host string) bool {
	var list corev1.ServiceList
	err := s.cached.List(ctx, &list, client.InNamespace(g.Namespace), client.MatchingLabels(g.labels(componentMember)),
		client.UnsafeDisableDeepCopy)
	return err == nil && slices.ContainsFunc(list.Items, func(service corev1.Service) bool { return service.Spec.ClusterIP == host })
}

func (s services) isOwnRoute(ctx context.Context, g group, value []byte) bool {
	route, err := records.Decode[fleet.Route](g.Name, value)
	foreign := func(m fleet.Member) bool { return !s.isOwn(ctx, g, m.Addr.Host) }
	return err == nil && !slices.ContainsFunc(slices.Concat(route.Servers, route.Sentinels), foreign)
}

// withOwnRoutes returns the store's handler, which withholds a route until it leads only to the group's Services.
func (s services) withOwnRoutes(g group, store *devconsul.Server) http.Handler {
	routes := &httputil.ReverseProxy{Transport: store.Transport(), Rewrite: func(*httputil.ProxyRequest) {}}
	routes.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
	routes.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var entries []struct{ Value []byte }
		_ = json.Unmarshal(body, &entries) // any other reply has no route
		for _, e := range entries {
			if len(e.Value) > 0 && !s.isOwnRoute(r.Request.Context(), g, e.Value) {
				return errors.New("the route still has addresses that are not those of the group's Services")
			}
		}
		return err
	}
	others, prefix := store.Handler(), "/v1/kv/"+fleet.KeysOf(g.Name).Routes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, prefix) {
			routes.ServeHTTP(w, r)
		} else {
			others.ServeHTTP(w, r)
		}
	})
}

// memberDialer connects only to a group's Services.
type memberDialer struct {
	services
	g group
}

func (d memberDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(address); !d.isOwn(ctx, d.g, host) {
		return nil, fmt.Errorf("%s is not the address of a member's Service", host)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// takeOver prepares records that another operator has written, possibly for another namespace or cluster. A missing
// Service gets a new address here: a member that kept its own would start with the old addresses of the others.
func (p *pass) takeOver(ctx context.Context, store *consul.Client) (err error) {
	if p.state, err = records.LoadState(ctx, store, p.g.Name, time.Now(), true); err != nil {
		return err
	}
	for _, member := range p.neededMembers() {
		service, err := ensure(ctx, p, p.g.memberService(member))
		if err == nil {
			err = p.moveMember(ctx, store, member, service.Spec.ClusterIP)
		}
		if err != nil {
			return err
		}
	}
	if err := p.publishLocations(ctx, store); err != nil { // without them, the names of nodes would count as zones
		return err
	}
	return endSession(ctx, store, fleet.KeysOf(p.g.Name).Lease()) // its coordinator can no longer write
}

// ensureAddress returns the address of a member's Service. A Service that is created again gets its earlier address
// if that is still free, so that the peers need not be renumbered.
func (p *pass) ensureAddress(ctx context.Context, member string) (string, error) {
	want := p.g.memberService(member)
	if err := p.cached.Get(ctx, client.ObjectKeyFromObject(want), &corev1.Service{}); apierrors.IsNotFound(err) {
		again := want.DeepCopy()
		again.Spec.ClusterIP = p.state.Reports[member].Report.Address
		if again.Spec.ClusterIP != "" {
			_ = p.live.Create(ctx, again) // ensure reports any problem other than the address
		}
	}
	service, err := ensure(ctx, p, want)
	if err != nil {
		return "", err
	}
	return service.Spec.ClusterIP, p.moveMember(ctx, p.fleet.target.Client, member, service.Spec.ClusterIP)
}

// moveMember replaces a report from another address with one that has only the new address. The coordinator then moves
// the member without waiting for its pod, and the new agent need not wait for the old one's session to expire.
func (p *pass) moveMember(ctx context.Context, store *consul.Client, member, address string) error {
	report, keys := p.state.Reports[member].Report, fleet.KeysOf(p.g.Name)
	if report.Address == "" || report.Address == address {
		return nil
	}
	report.Address, report.HTTP, report.Instances, report.News = address, "", nil, 0
	value, err := records.Encode(report)
	if err = errors.Join(err, endSession(ctx, store, keys.Report(member))); err != nil {
		return err
	}
	for name := range p.state.Proxies { // clients would be sent to those of the original
		if err := endSession(ctx, store, keys.Proxy(name)); err != nil {
			return err
		}
	}
	_, err = store.Txn(ctx, consul.Set(keys.Report(member), value), consul.Delete(keys.News(member)))
	return err
}

// endSession destroys the session that holds a key. Releasing the key first avoids the lock delay.
func endSession(ctx context.Context, store *consul.Client, key string) error {
	e, _, err := store.Get(ctx, key)
	if err != nil || e.Session == "" {
		return err
	}
	if _, err := store.Release(ctx, key, e.Value, e.Session); err != nil {
		return err
	}
	return store.DestroySession(ctx, e.Session)
}
