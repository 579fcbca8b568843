package preflight

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/text"
)

// nameFact is the result of resolving an announced host name.
type nameFact struct {
	node, name string
	// want is the node's address.
	want  string
	found []string
	took  time.Duration
	err   error
}

// slowName is the longest acceptable lookup. Sentinel resolves names on its only thread, and slow
// lookups are linked to TILT (hazard S11).
const slowName = 500 * time.Millisecond

func gatherNames(ctx context.Context, in *Input) ([]nameFact, error) {
	facts := in.announced()
	resolver := in.Resolver
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	var wait sync.WaitGroup
	for i := range facts {
		wait.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, checkTimeout/2)
			defer cancel()
			f := &facts[i]
			began := time.Now()
			f.found, f.err = resolver.LookupHost(ctx, f.name)
			f.took = time.Since(began)
		})
	}
	wait.Wait()
	return facts, nil
}

// announced returns the host names that this node and its peers announce, if any.
func (in *Input) announced() []nameFact {
	own := cmp.Or(in.Config.AnnounceHostname, in.Plan.Hostname)
	if !in.Plan.Names || own == "" {
		return nil
	}
	facts := []nameFact{{node: in.Config.Node, name: own, want: in.Config.Address}}
	if in.State == nil {
		return facts
	}
	for _, node := range in.peerNodes() {
		if r := in.State.Reports[node].Report; r.Hostname != "" {
			facts = append(facts, nameFact{node: node, name: r.Hostname, want: r.Address})
		}
	}
	return facts
}

func checkHostNames(in *Input, facts []nameFact) Finding {
	switch {
	case !in.Plan.Names:
		return none("the groups of this node announce addresses, so no name has to be resolved")
	case len(facts) == 0:
		return fail("set announce_hostname in agent.toml", "a group of this node announces host names, but %s has none", in.Config.Node)
	}
	var bad, slow, good []string
	for _, f := range facts {
		switch {
		case f.err != nil:
			bad = append(bad, fmt.Sprintf("%s (of %s): %v", f.name, f.node, f.err))
		case !onlyAddress(f.found, f.want):
			bad = append(bad, fmt.Sprintf("%s resolves to %s here, but %s is at %s", f.name, text.List(f.found), f.node, f.want))
		case f.took > slowName:
			slow = append(slow, fmt.Sprintf("%s took %v", f.name, f.took.Round(time.Millisecond)))
		default:
			good = append(good, f.name+" resolves to "+f.want)
		}
	}
	switch {
	case len(bad) > 0:
		return fail("add the names and their addresses to DNS, or to /etc/hosts on every node (remove Debian's 127.0.1.1 line)",
			"%s", strings.Join(bad, "; "))
	case len(slow) > 0:
		return warn("add the names to /etc/hosts, or run a caching resolver on each node", "%s", strings.Join(slow, ", "))
	}
	return ok("%s", strings.Join(good, ", "))
}

// onlyAddress reports whether want, in any notation, is the only address in found.
func onlyAddress(found []string, want string) bool {
	wanted, err := netip.ParseAddr(want)
	set := map[netip.Addr]bool{}
	for _, f := range found {
		if a, err := netip.ParseAddr(f); err == nil {
			set[a.Unmap()] = true
		}
	}
	return err == nil && slices.Equal(slices.Collect(maps.Keys(set)), []netip.Addr{wanted.Unmap()})
}
