package observe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
)

const cloneAdvice = "If this host is a clone, give it its own node name and address"

// inspectPort returns the process using a stopped instance's port, or the reason why this host
// cannot serve at its address. Both are empty if the instance can start.
func (o *Observer) inspectPort(ctx context.Context, a fleet.Addr, dir string) (owner, wrongAddress string) {
	local, behindNAT, err := o.listenAddrs(a)
	if err != nil {
		return "", err.Error()
	}
	if owner = o.listener(ctx, local, dir); owner == "" && behindNAT && o.servedElsewhere(ctx, a) {
		return "", fmt.Sprintf("this host does not have the address %s, and another host responds there. %s", a, cloneAdvice)
	}
	return owner, ""
}

// portOwner returns the process that has another port of an instance whose address inspectPort has checked.
func (o *Observer) portOwner(ctx context.Context, a fleet.Addr, dir string) string {
	local, _, _ := o.listenAddrs(a)
	return o.listener(ctx, local, dir)
}

// RunningServer names the instance's own process if that listens on its port, whether or not a supervisor knows it.
func (o *Observer) RunningServer(g fleet.InstanceGoal) string {
	local, _, _ := o.listenAddrs(g.Addr)
	for _, at := range local {
		if p, found := o.Network.Owner(at); found && p.RunsIn(apply.Dir(o.DataDir, g.ID)) {
			return p.String()
		}
	}
	return ""
}

// listenAddrs returns the local addresses at which connections to a arrive: a itself, or behind a NAT those of Bind.
func (o *Observer) listenAddrs(a fleet.Addr) (local []netip.AddrPort, behindNAT bool, err error) {
	resolved, err := net.ResolveTCPAddr("tcp", a.String())
	if err != nil {
		return nil, false, fmt.Errorf("cannot resolve the instance's address: %w", err)
	}
	at := netip.AddrPortFrom(resolved.AddrPort().Addr().Unmap(), resolved.AddrPort().Port())
	if err = o.Network.Local(at.Addr()); err == nil {
		return []netip.AddrPort{at}, false, nil
	}
	if len(o.Bind) == 0 || a.Host != fleet.Host(o.Hostname) && at.Addr().String() != fleet.Host(o.Address) {
		return nil, false, cannotListen(at.Addr().String(), err)
	}
	for _, host := range o.Bind {
		bind, err := netip.ParseAddr(host)
		if err == nil {
			err = o.Network.Local(bind)
		}
		if err != nil {
			return nil, false, cannotListen(host, err)
		}
		local = append(local, netip.AddrPortFrom(bind, at.Port()))
	}
	return local, true, nil
}

func cannotListen(host string, err error) error {
	if !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("cannot listen on %s: %w", host, err)
	}
	return fmt.Errorf("this host does not have the address %s. %s. If its address changed, update agent.toml. Behind a NAT, set bind in "+
		"agent.toml to a local address", host, cloneAdvice)
}

// listener names the process that listens on one of the addresses. It does not try to listen itself: systemd may be
// starting the server at this moment, which would then find its port taken.
func (o *Observer) listener(ctx context.Context, local []netip.AddrPort, dir string) string {
	for _, at := range local {
		// A refused connection is much cheaper than a walk through /proc, which a forming group would repeat often.
		conn, err := o.dial(ctx, fleet.Addr{Host: at.Addr().String(), Port: int(at.Port())})
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue
		}
		if err == nil {
			_ = conn.Close()
		}
		switch p, found := o.Network.Owner(at); {
		case found && p.RunsIn(dir):
			return p.String() + ", an earlier process of this instance that the supervisor has no record of"
		case found:
			return p.String()
		}
	}
	return ""
}

// servedElsewhere reports whether a connection to a stays open although nothing listens on this
// host. A NAT in front of this host refuses it, and a forwarding process closes it immediately.
func (o *Observer) servedElsewhere(ctx context.Context, a fleet.Addr) bool {
	conn, err := o.dial(ctx, a)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(time.Now().Add(dialTimeout))
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}
