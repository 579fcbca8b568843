package join

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// Keepalived is the binary that AddressUnit runs.
	Keepalived = "/usr/sbin/keepalived"
	// keepalivedUnit is the transient unit that installs it.
	keepalivedUnit = "redfleet-keepalived-install.service"
)

// keepalivedConf is a format string for the address, interface and router ID.
const keepalivedConf = `# The proxies' virtual address, for redfleet-address.service. redfleet join wrote this, and leaves it
# alone while it names that address. After a change: systemctl reload redfleet-address.
global_defs {
  vrrp_version 3
  enable_script_security
  script_user redfleet-proxy
}

# A restart of the proxy is over before three checks have failed. With a weight the address stays
# somewhere while no proxy is ready, so that clients hear an error and no silence.
vrrp_script proxy_ready {
  script "/usr/bin/redfleet proxy --ready"
  interval 1
  timeout 2
  fall 3
  rise 1
  weight 50
  init_fail
}

# All machines have one priority, so one that comes back does not take the address away.
vrrp_instance redfleet {
  state BACKUP
  interface %[2]s
  # The same on all of these machines, and another one than any other VRRP in their network has.
  virtual_router_id %[3]d
  priority 100
  advert_int 0.5
  # Two can take it in the same moment. The one that keeps it then has the last word in the neighbours' ARP caches.
  higher_prio_send_advert true
  garp_master_delay 1
  garp_lower_prio_delay 1
  # In a network without multicast, name the other machines: unicast_peer { 10.0.0.12 10.0.0.13 }
  virtual_ipaddress {
    %[1]s
  }
  track_script {
    proxy_ready
  }
}
`

// keepalivedFile plans redfleet's keepalived.conf, leaving /etc/keepalived to the operator.
func (p *planner) keepalivedFile(virtual netip.Addr) error {
	p.plan.Address = true
	path := filepath.Join(p.o.Etc, "keepalived.conf")
	if old, err := os.ReadFile(path); err == nil && mentionsAddress(string(old), virtual) { //nolint:gosec // below /etc/redfleet
		return nil
	}
	device, err := deviceOf(virtual)
	if err != nil {
		return err
	}
	last := virtual.As16()[15] // router ID: distinct within a network, and never 0
	return p.requireFile(path, fmt.Appendf(nil, keepalivedConf, virtual, device, cmp.Or(last, 255)), 0o644, "it is for another address")
}

// mentionsAddress reports whether conf contains address outside a comment.
func mentionsAddress(conf string, address netip.Addr) bool {
	for line := range strings.Lines(conf) {
		line, _, _ = strings.Cut(line, "#")
		if slices.Contains(strings.Fields(strings.ReplaceAll(line, "/", " ")), address.String()) {
			return true
		}
	}
	return false
}

// deviceOf returns the interface whose network contains virtual.
func deviceOf(virtual netip.Addr) (string, error) {
	devices, err := net.Interfaces()
	if err != nil {
		return "", fmt.Errorf("listing the network interfaces: %w", err)
	}
	var networks []string
	for _, d := range devices {
		addrs, err := d.Addrs()
		if err != nil {
			return "", fmt.Errorf("listing the addresses of %s: %w", d.Name, err)
		}
		for _, a := range addrs {
			network, err := netip.ParsePrefix(a.String())
			if err != nil {
				continue
			}
			if network.Contains(virtual) {
				return d.Name, nil
			}
			if network.Addr().IsGlobalUnicast() {
				networks = append(networks, network.Masked().String())
			}
		}
	}
	return "", fmt.Errorf("the virtual address %s is not in any network of this host (%s), and can only move within one; choose an unused address there",
		virtual, cmp.Or(strings.Join(networks, ", "), "it has none"))
}

// InstallKeepalived installs keepalived with apt or dnf in a transient unit. The package's unit is not
// masked, because it starts only if the operator has configured it.
func InstallKeepalived(ctx context.Context, j Jobs, progress func(string)) error {
	manager, err := packageManager()
	if err == nil {
		progress("installing keepalived with " + manager + "; journalctl -fu " + keepalivedUnit + " shows the progress")
		err = j.RunJob(ctx, installJob(keepalivedUnit, manager, "keepalived", "0"), func(time.Duration) {})
	}
	if err != nil {
		return fmt.Errorf("installing keepalived: %w", err)
	}
	return nil
}
