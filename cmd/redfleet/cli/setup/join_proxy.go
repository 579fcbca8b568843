package setup

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/fleet"
)

type joinProxyFlags struct {
	wanted, installKeepalived bool
	options                   join.ProxyOptions
}

func (p *joinProxyFlags) bind(cmd *cobra.Command) {
	f, o := cmd.Flags(), &p.options
	f.BoolVar(&p.wanted, "proxy", false, "run a proxy on this host; without --key, run only the proxy")
	f.StringVar(&o.TokenFile, "proxy-token-file", "", "`FILE` with the proxy's Consul token (redfleet proxy policy --create)")
	f.StringVar(&o.KeyFile, "proxy-key", "",
		"`FILE` from redfleet key proxy, for groups with named users or TLS (default: derived from the node's fleet key)")
	f.StringSliceVar(&o.Groups, "group", nil, "`NAME` of a group that the proxy serves; repeatable (default: all)")
	f.StringVar(&o.Outside, "outside-address", "", "`ADDRESS` at which clients behind a NAT reach the proxy")
	f.StringVar(&o.Virtual, "virtual-address", "", "unused `ADDRESS` on this network that keepalived assigns to one proxy at a time (virtual IP)")
	f.BoolVar(&o.Local, "local", false, "make the proxy serve only this host, at 127.0.0.1")
	f.BoolVar(&p.installKeepalived, "install-keepalived", false, "install keepalived with apt if --virtual-address needs it")
}

// checkProxyFlags rejects flags for daemons that were not requested.
func (j *joinFlags) checkProxyFlags(cmd *cobra.Command) error {
	given := func(names ...string) string {
		if i := slices.IndexFunc(names, cmd.Flags().Changed); i >= 0 {
			return "--" + names[i]
		}
		return ""
	}
	if !j.proxy.wanted {
		if flag := given("proxy-token-file", "proxy-key", "group", "outside-address", "virtual-address", "local", "install-keepalived"); flag != "" {
			return admin.Usagef("%s applies only to a proxy; add --proxy", flag)
		}
		return nil
	}
	if given("proxy-key") != "" && j.proxy.options.KeyFile == "" { // probably an unset shell variable
		return admin.Usagef("--proxy-key is empty; specify the file created by redfleet key proxy")
	}
	j.options.Proxy = &j.proxy.options
	switch flag := given("key", "token-file", "coordinator", "coordinator-token-file", "engine", "install-engine", "ignore"); {
	case j.options.KeyFile != "" || flag == "":
		return nil
	case flag == "--key": // probably an unset shell variable
		return admin.Usagef("--key is empty; specify the fleet key, or omit the flag to run only a proxy")
	case flag == "--token-file":
		return admin.Usagef("--token-file is for the agent, which does not run without --key; pass the proxy token with --proxy-token-file")
	default:
		return admin.Usagef("%s applies only to a node, and without --key this host runs only a proxy; add --key FILE or omit the flag", flag)
	}
}

// keepalivedToInstall reports whether to install keepalived, prompting if needed.
func (r joinRun) keepalivedToInstall(plan *join.Plan) (bool, error) {
	if _, err := os.Stat(join.Keepalived); !plan.Address || err == nil {
		return false, nil
	}
	switch {
	case r.flags.proxy.installKeepalived, r.flags.yes:
		return true, nil
	case !cmdutil.IsTerminal(r.in):
		return false, fmt.Errorf("the virtual address requires keepalived, but %s is missing: add --install-keepalived to install it with apt", join.Keepalived)
	}
	r.progress("The virtual address requires keepalived, which is not installed on this host. Install it with apt now? [y/N]")
	if !cmdutil.ReadYes(r.in) {
		return false, errors.New("keepalived is not installed; nothing was changed")
	}
	return true, nil
}

// describeProxy describes the addresses that applications connect to.
func describeProxy(plan *join.Plan) string {
	c := plan.Proxy
	text, host := fmt.Sprintf("proxy %s serves fleet %s, at %s\n", c.Name, c.Fleet, c.Address), c.Address
	if plan.Address {
		host = c.VirtualAddress
	}
	for _, g := range plan.Served {
		if g.Port == 0 {
			text += fmt.Sprintf("  %s: %s\n", g.Group, g.Why)
			continue
		}
		text += fmt.Sprintf("  %s: %s accepts writes, %s reads from replicas\n", g.Group, fleet.Addr{Host: host, Port: g.Port}, fleet.Addr{Host: host, Port: g.ReadPort})
		if g.State == fleet.RouteWrong {
			text += "    currently unavailable: " + g.Why + "\n"
		}
	}
	return text
}
