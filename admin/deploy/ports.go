package deploy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	consulRPCPort, consulGossipPort = 8300, 8301
	// maxHubs limits the probes in a large fleet: only the first hosts are checked against all others.
	maxHubs = 6
)

// port is a TCP port that a host needs.
type port struct {
	number  int
	purpose string
	// unit is the daemon that listens on it. It is empty for an instance's port, which preflight checks.
	unit string
	// optional is set if the fleet itself works without it.
	optional bool
}

// portsOf returns the ports of a host to which another must, or should, be able to connect.
func (d *directory) portsOf(to *host, from specfile.Host) (ports []port) {
	if d.managesConsul() {
		ports = append(ports, port{consulGossipPort, "Consul, also UDP", consulUnit, false})
	}
	if to.Has(specfile.RoleConsulServer) {
		ports = append(ports, port{consulRPCPort, "Consul", consulUnit, false}, port{consulPort, "Consul's API", consulUnit, true})
	}
	for _, i := range preflight.OfSpec("", d.spec, to.Name, nil).Instances {
		if from.Has(specfile.RoleCoordinator) || from.Has(specfile.RoleProxy) || slices.Contains(groupsOf(d.spec, from.Name), i.Group) {
			for _, number := range i.Ports {
				ports = append(ports, port{number, "group " + i.Group, "", false})
			}
		}
	}
	if to.Has(specfile.RoleNode) && from.Has(specfile.RoleCoordinator) && to.facts.agent.HTTP == "" {
		ports = append(ports, port{fleet.AgentPort, "the agent's statistics", unitOf(specfile.RoleNode), true})
	}
	if to.Has(specfile.RoleCoordinator) {
		ports = append(ports, port{fleet.PagePort, "the web UI", unitOf(specfile.RoleCoordinator), true})
	}
	served, local := proxyGroups(to.Host, to.facts), isLocalProxy(to.Host, to.facts)
	for _, g := range d.spec.Groups {
		if to.Has(specfile.RoleProxy) && !local && (len(served) == 0 || slices.Contains(served, g.Name)) {
			shared, own := d.hosts.Proxy.Group[g.Name], to.facts.proxy.Group[g.Name]
			write := cmp.Or(shared.Port, own.Port, g.Port+fleet.ProxyOffset)
			read := cmp.Or(shared.ReadPort, own.ReadPort, g.Port+fleet.ProxyReadOffset)
			for _, number := range []int{write, read} {
				ports = append(ports, port{number, "the proxy", unitOf(specfile.RoleProxy), true})
			}
		}
	}
	return ports
}

func (h *host) at(p port) string { return fleet.Addr{Host: h.Address, Port: p.number}.String() }

// portTest holds what the steps listen and probe report.
type portTest struct {
	mu sync.Mutex
	// local maps an address to "open" or "taken". failed maps it to the hosts that could not connect, and their reasons.
	local  map[string]string
	failed map[string]map[*host]string
}

// checkPorts connects to the ports of each host from the others. Hosts that serve nothing yet listen meanwhile, so that a
// firewall is also found if it rejects connections.
func (r *run) checkPorts(ctx context.Context) error {
	t := portTest{local: map[string]string{}, failed: map[string]map[*host]string{}}
	listening, stop := context.WithCancel(ctx)
	var listeners sync.WaitGroup
	defer listeners.Wait()
	defer stop()
	everyone := specfile.Host{Roles: daemonRoles()}
	err := each(r.where(func(h *host) bool { return !h.facts.serving() }), func(h *host) error {
		return t.listen(listening, &listeners, h, r.portsOf(h, everyone))
	})
	if err != nil {
		return err
	}
	err = each(r.all, func(from *host) error {
		var targets []string
		for _, to := range r.where(func(to *host) bool { return r.probes(from, to) }) {
			for _, p := range r.portsOf(to, from.Host) {
				targets = append(targets, to.at(p))
			}
		}
		return t.probe(ctx, from, targets)
	})
	return errors.Join(err, each(r.all, func(h *host) error { return r.evaluatePorts(&t, h, r.portsOf(h, everyone)) }))
}

// probes reports whether one host checks the ports of another. Among hosts that work, each checks only the next one.
func (r *run) probes(from, to *host) bool {
	i, k := slices.Index(r.all, from), slices.Index(r.all, to)
	if from.facts.serving() && to.facts.serving() && !from.isolated && !to.isolated {
		return i != k && (i+1)%len(r.all) == k
	}
	return i != k && min(i, k) < maxHubs
}

// listen listens on a host's free ports until ctx ends.
func (t *portTest) listen(ctx context.Context, running *sync.WaitGroup, h *host, ports []port) error {
	var addresses []string
	for _, p := range ports {
		addresses = append(addresses, h.at(p))
	}
	input, endInput := io.Pipe()
	output, out := io.Pipe()
	context.AfterFunc(ctx, func() { _ = endInput.Close() })
	running.Go(func() { // the step ends with its input, and has then released the ports
		_ = out.CloseWithError(h.stream(context.WithoutCancel(ctx), input, out, "listen", addresses...))
	})
	lines := bufio.NewScanner(output)
	for lines.Scan() && lines.Text() != "listening" {
		state, address, _ := strings.Cut(lines.Text(), " ")
		t.mu.Lock()
		t.local[address] = state
		t.mu.Unlock()
	}
	return lines.Err()
}

func (t *portTest) probe(ctx context.Context, from *host, targets []string) error {
	out, err := from.run(ctx, nil, "probe", targets...)
	t.mu.Lock()
	defer t.mu.Unlock()
	for line := range strings.Lines(out) {
		reason, address, _ := strings.Cut(strings.TrimSpace(line), " ")
		if t.failed[address] == nil {
			t.failed[address] = map[*host]string{}
		}
		t.failed[address][from] = reason
	}
	return err
}

// evaluatePorts returns the ports that keep a host from joining, and notes the others. A closed port between two serving hosts
// must not block a repair.
func (r *run) evaluatePorts(t *portTest, h *host, ports []port) (err error) {
	closed, sources := map[bool][]string{}, map[bool]map[string]bool{true: {}, false: {}}
	for _, p := range ports {
		name, blocks, failed := fmt.Sprintf("%d (%s)", p.number, p.purpose), false, map[string]bool{}
		if t.local[h.at(p)] == "taken" && p.unit != "" && !h.facts.runs(p.unit) && !slices.Contains(r.hosts.IgnoreChecks, "ports") {
			err = errors.Join(err, fmt.Errorf("ports: another process uses port %s; ss -ltnp shows which", name))
		}
		for from, reason := range t.failed[h.at(p)] {
			if reason != "refused" || t.local[h.at(p)] == "open" {
				failed[from.Name] = true
				blocks = blocks || !p.optional && !(h.facts.serving() && from.facts.serving()) && !slices.Contains(r.hosts.IgnoreChecks, "reachable")
			}
		}
		if len(failed) > 0 {
			closed[blocks] = append(closed[blocks], name)
			maps.Copy(sources[blocks], failed)
		}
	}
	describe := func(blocks bool) string {
		return fmt.Sprintf("reachable: %s cannot connect to TCP port %s", text.List(slices.Sorted(maps.Keys(sources[blocks]))), text.List(closed[blocks]))
	}
	if len(closed[true]) > 0 {
		err = errors.Join(err, errors.New(describe(true)+"; open them in the firewall"))
	}
	if len(closed[false]) > 0 {
		h.plan.notes = append(h.plan.notes, describe(false)+"; check that the firewall admits everything that needs them")
	}
	return err
}
