package endpoints

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Service tags. For example, master.<service>.service.consul resolves to the master.
const (
	tagMaster   = "master"
	tagReplica  = "replica"
	tagSentinel = "sentinel"
)

// untagged describes a running server that clients should not use.
const untagged = "up, but not available to clients"

const (
	checkInterval = 2 * time.Second
	checkTimeout  = time.Second
	// checkFailures keeps checks passing during an agent restart (docs/internals/architecture.md).
	checkFailures = 3
)

// RoleChecks serves Consul's HTTP role checks. It responds 200 only while an instance's registered tag
// is correct, and describes the actual state in the body.
type RoleChecks struct {
	Config     specfile.AgentConfig
	MetricsURL string
	// Replaced reports whether a local master has been replaced, and must lose its tag.
	Replaced func(fleet.InstanceGoal, map[fleet.InstanceID]observe.Seen) bool

	// contacts has each server's last contact with its group, on the monotonic clock. Only the main loop uses it.
	contacts map[fleet.InstanceID]time.Duration

	mu      sync.Mutex
	tags    map[fleet.InstanceID]string
	reasons map[fleet.InstanceID]string
}

// set replaces the tags (possibly empty) of serving instances and the explanations for all others.
func (r *RoleChecks) set(tags, message map[fleet.InstanceID]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tags, r.reasons = tags, message
}

// ServeHTTP answers a role check.
func (r *RoleChecks) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	id := fleet.InstanceID(req.PathValue("instance"))
	r.mu.Lock()
	tag, serves := r.tags[id]
	message := r.reasons[id]
	r.mu.Unlock()
	want := req.URL.Query().Get("tag")
	switch {
	case serves && (want == "" || want == tag):
		fmt.Fprintf(w, "%s is %s\n", id, cmp.Or(tag, untagged))
	case serves:
		http.Error(w, fmt.Sprintf("%s is %s, not %s", id, cmp.Or(tag, untagged), want), http.StatusServiceUnavailable)
	case message != "":
		http.Error(w, fmt.Sprintf("%s: %s", id, message), http.StatusServiceUnavailable)
	default:
		http.Error(w, fmt.Sprintf("%s is not an instance of this node", id), http.StatusNotFound)
	}
}

// Services returns the Consul services of the node's instances and updates the role checks.
func (r *RoleChecks) Services(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen, reasons map[fleet.InstanceID]string) []publish.Service {
	if goal == nil {
		return nil
	}
	tags, message := map[fleet.InstanceID]string{}, map[fleet.InstanceID]string{}
	if r.contacts == nil {
		r.contacts = map[fleet.InstanceID]time.Duration{}
	}
	var out []publish.Service
	for _, g := range goal.Instances {
		s := seen[g.ID]
		if s.Facts.Identity == "" || g.Assigned != fleet.Running || g.Kind == fleet.KindSentinel && s.Facts.Asleep() {
			continue // nothing was installed yet, the node left the group, or its site is dormant
		}
		tag, serves := r.tagOf(g, s, seen)
		if serves {
			tags[g.ID] = tag
		} else {
			message[g.ID] = cmp.Or(s.Answer, reasons[g.ID], "it does not serve")
		}
		out = append(out, publish.Service{Service: r.service(g, tag, serves), Serves: serves})
	}
	r.set(tags, message)
	return out
}

// tagOf returns an instance's tag and whether it is serving.
func (r *RoleChecks) tagOf(g fleet.InstanceGoal, s observe.Seen, seen map[fleet.InstanceID]observe.Seen) (string, bool) {
	switch {
	case g.Kind == fleet.KindSentinel:
		return tagSentinel, s.Sentinel != nil
	case s.Info == nil || s.Info.Loading:
		return "", false
	case s.Info.Role == fleet.RoleReplica && r.attractsReads(g, s, seen):
		return tagReplica, true
	case s.Info.Role == fleet.RoleReplica, r.Replaced(g, seen), s.Facts.Asleep():
		return "", true // no tag attracts no clients, and the check keeps passing
	default:
		r.contacts[g.ID] = s.Facts.SinceBoot
		return tagMaster, true
	}
}

// service returns an instance's registration. A serving instance starts as passing, without waiting
// for Consul's first check.
func (r *RoleChecks) service(g fleet.InstanceGoal, tag string, serves bool) consul.Service {
	s := consul.Service{
		ID: fleet.ServiceID(r.Config.Fleet, r.Config.Node, g.ID), Name: g.Service, Addr: g.Addr,
		Meta: map[string]string{"fleet": r.Config.Fleet, "group": g.Group, "node": r.Config.Node, "kind": string(g.Kind), "metrics": r.MetricsURL},
		Check: &consul.Check{
			HTTP:     fmt.Sprintf("http://%s/role/%s?tag=%s", r.Config.HTTP, g.ID, tag),
			Interval: checkInterval, Timeout: checkTimeout, FailuresBeforeCritical: checkFailures, Status: "critical",
		},
	}
	if serves {
		s.Check.Status = "passing"
	}
	if tag != "" {
		s.Tags = []string{tag}
	}
	if t := g.TLS.Status(g.Addr.Port); t != nil && (g.Kind == fleet.KindRedis || g.TLS.Switched()) {
		s.Meta["tls_port"] = strconv.Itoa(t.Port)
	}
	if g.Cluster != nil {
		_, shard := g.Cluster.Own()
		s.Meta["shard"] = strconv.Itoa(shard.Number)
		if tag != "" {
			s.Tags = append(s.Tags, fmt.Sprintf("shard-%d", shard.Number), fmt.Sprintf("shard-%d-%s", shard.Number, tag))
		}
	}
	return s
}
