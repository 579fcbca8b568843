package agent

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Service tags. For example, master.<service>.service.consul resolves to the master.
const (
	tagMaster   = "master"
	tagReplica  = "replica"
	tagSentinel = "sentinel"
)

const (
	checkInterval = 2 * time.Second
	checkTimeout  = time.Second
	// checkFailures keeps checks passing during an agent restart (docs/internals/architecture.md).
	checkFailures = 3
)

// services returns the Consul services of the node's instances and updates the role checks.
func (a *agent) services(seen map[fleet.InstanceID]observe.Seen, reasons map[fleet.InstanceID]string) []publish.Service {
	if a.goal == nil {
		return nil
	}
	tags, message := map[fleet.InstanceID]string{}, map[fleet.InstanceID]string{}
	var out []publish.Service
	for _, g := range a.goal.Instances {
		s := seen[g.ID]
		if s.Facts.Identity == "" || g.Assigned != fleet.Running || g.Kind == fleet.KindSentinel && s.Facts.Asleep() {
			continue // nothing was installed yet, the node left the group, or its site is dormant
		}
		tag, serves := a.tagOf(g, s, seen)
		if serves {
			tags[g.ID] = tag
		} else {
			message[g.ID] = cmp.Or(s.Answer, reasons[g.ID], "it does not serve")
		}
		out = append(out, publish.Service{Service: a.service(g, tag, serves), Serves: serves})
	}
	a.roles.set(tags, message)
	return out
}

// tagOf returns an instance's tag and whether it is serving.
func (a *agent) tagOf(g fleet.InstanceGoal, s observe.Seen, seen map[fleet.InstanceID]observe.Seen) (string, bool) {
	switch {
	case g.Kind == fleet.KindSentinel:
		return tagSentinel, s.Sentinel != nil
	case s.Info == nil || s.Info.Loading:
		return "", false
	case s.Info.Role == fleet.RoleReplica:
		return tagReplica, true
	case a.replacedAsMaster(g, seen), s.Facts.Asleep():
		return "", true // no tag attracts no clients, and the check keeps passing
	default:
		return tagMaster, true
	}
}

// replacedAsMaster reports whether the local sentinel names another master, and no claim explains why.
func (a *agent) replacedAsMaster(g fleet.InstanceGoal, seen map[fleet.InstanceID]observe.Seen) bool {
	named := a.localSentinel(g, seen).Report.Master
	return named != fleet.Addr{} && named != g.Addr && !a.claimExplains(g, named)
}

// service returns an instance's registration. A serving instance starts as passing, without waiting
// for Consul's first check.
func (a *agent) service(g fleet.InstanceGoal, tag string, serves bool) consul.Service {
	s := consul.Service{
		ID: fleet.ServiceID(a.cfg.Fleet, a.cfg.Node, g.ID), Name: g.Service, Addr: g.Addr,
		Meta: map[string]string{"fleet": a.cfg.Fleet, "group": g.Group, "node": a.cfg.Node, "kind": string(g.Kind), "metrics": a.monitoring.MetricsURL()},
		Check: &consul.Check{
			HTTP:     fmt.Sprintf("http://%s/role/%s?tag=%s", a.cfg.HTTP, g.ID, tag),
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
