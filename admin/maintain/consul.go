package maintain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// CheckConsul returns an error if a Consul server on another host has failed or, with reboot, if Consul cannot do
// without the host's server. A server is matched by address or by name, because it may use another of either.
func CheckConsul(h fleet.ConsulHealth, name, address string, reboot bool) error {
	isOwn := func(s fleet.ConsulServer) bool {
		host, _, _ := strings.Cut(s.Name, ".")
		return strings.EqualFold(host, name) || s.Address == address
	}
	if failed := slices.DeleteFunc(h.Failed(), isOwn); len(failed) > 0 {
		return fmt.Errorf("the Consul server %s is not healthy", failed[0].Name)
	}
	needed := slices.ContainsFunc(h.Servers, func(s fleet.ConsulServer) bool { return isOwn(s) && s.Healthy })
	if reboot && needed && h.CanLose == 0 {
		return fmt.Errorf("a reboot of %s would cost Consul its quorum, because it has only %s", name, text.Count(len(h.Servers), "server"))
	}
	return nil
}
