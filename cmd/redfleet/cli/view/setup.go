package view

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// SetupFiles writes the outcome for each file of `redfleet init`.
func SetupFiles(w io.Writer, outcomes []setup.Outcome) error {
	var b strings.Builder
	for _, o := range outcomes {
		switch {
		case o.Beside != "":
			fmt.Fprintf(&b, "kept     %s  (already exists; the new version is in %s)\n", o.Path, o.Beside)
		case o.Differs:
			fmt.Fprintf(&b, "kept     %s  (already exists and differs from what init would write)\n", o.Path)
		case o.Extended:
			fmt.Fprintf(&b, "updated  %s  (added the missing lines)\n", o.Path)
		case o.New:
			fmt.Fprintf(&b, "created  %s\n", o.Path)
		default:
			fmt.Fprintf(&b, "exists   %s\n", o.Path)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Grants writes the outcome for each Consul policy and token. It never prints a token (promise
// secrets-stay-secret).
func Grants(w io.Writer, plan setup.Plan, grants []setup.Grant) error {
	var b strings.Builder
	for _, g := range grants {
		switch {
		case g.Differs:
			fmt.Fprintf(&b, "kept     Consul policy %s  (its rules differ from redfleet's; to update them, run:\n"+
				"         consul acl policy update -name %s -rules @%s)\n", g.Policy.Name(), g.Policy.Name(),
				escape.Shell(plan.RulesFile(g.Policy.Title())))
		case g.NewPolicy:
			fmt.Fprintf(&b, "created  Consul policy %s\n", g.Policy.Name())
		default:
			fmt.Fprintf(&b, "exists   Consul policy %s\n", g.Policy.Name())
		}
		state := "exists "
		if g.NewToken {
			state = "created"
		}
		fmt.Fprintf(&b, "%s  its token in %s\n", state, g.File)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// TokenCommands writes the commands that create the policies and tokens manually, for when init has
// no token with acl:write.
func TokenCommands(w io.Writer, plan setup.Plan, policies []policy.Policy) error {
	var b strings.Builder
	b.WriteString("\nIf Consul has ACLs enabled, run these commands with a token that has the `acl write` permission, or run\n" +
		"redfleet init again with --consul and such a token in --token-file:\n\n")
	fmt.Fprintf(&b, "  mkdir -p -m 700 %s\n", escape.Shell(filepath.Dir(plan.TokenFile("x"))))
	for _, p := range policies {
		fmt.Fprintf(&b, "  consul acl policy create -name %s -rules @%s\n", p.Name(), escape.Shell(plan.RulesFile(p.Title())))
		fmt.Fprintf(&b, "  (umask 077; consul acl token create -description %s -policy-name %s -format json | jq -r .SecretID > %s)\n",
			p.Name(), p.Name(), escape.Shell(plan.TokenFile(p.Title())))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Next is the input for the instructions printed after `redfleet init`.
type Next struct {
	Plan setup.Plan
	// Tokens is set if each node needs an ACL token.
	Tokens bool
	// AllowOpenConsul is set if init had that flag, which the command that creates the fleet needs too.
	AllowOpenConsul bool
	// Consul and Environment are the Consul settings that init used. Every node needs them too.
	Consul      string
	Environment consul.Environment
}

// AfterInit writes the steps for deploying the files that init created.
func AfterInit(w io.Writer, n Next) error {
	var b strings.Builder
	plan := n.Plan
	fmt.Fprintf(&b, "\nKeep a copy of %s in a safe place: the fleet's passwords cannot be decrypted without it.\n", plan.KeyFile())
	b.WriteString(storeAdvice(plan))
	hosts := filepath.Join(plan.Dir, setup.HostsFile)
	allow := ""
	if n.AllowOpenConsul {
		allow = " --allow-open-consul"
	}
	if plan.ForDeploy() {
		fmt.Fprintf(&b, "\nNext, review %s and %s, and run:\n\n  redfleet deploy %s\n",
			hosts, filepath.Join(plan.Dir, setup.SpecFile), escape.Shell(plan.Dir)+allow)
		_, err := io.WriteString(w, b.String())
		return err
	}
	fmt.Fprintf(&b, "\nNext, name the redfleet package in %s, and run: redfleet deploy %s\n", hosts,
		escape.Shell(plan.Dir)+allow)
	b.WriteString("\nTo join the nodes manually instead, copy the files to each node:\n\n")
	for i, node := range plan.Nodes {
		host := node.Address.String()
		if node.Address.Is6() {
			host = "[" + host + "]"
		}
		fmt.Fprintf(&b, "  scp %s\n", escape.Shell(append(n.files(i), "root@"+host+":")...))
	}
	b.WriteString("\nThen run as root on each node, in the directory that contains the files:\n\n")
	b.WriteString(n.variables())
	for i, node := range plan.Nodes {
		b.WriteString("  " + n.join(i, node) + "\n")
	}
	access := ""
	if n.Consul != "" {
		access = " --consul " + escape.Shell(n.Consul)
	}
	if n.Tokens {
		access += " --token-file " + escape.Shell(plan.TokenFile(policy.RoleOperator))
	}
	fmt.Fprintf(&b, "\nFinally, run on this host:\n\n  redfleet apply %s --key %s%s --wait\n  redfleet status --fleet %s%s\n",
		escape.Shell(filepath.Join(plan.Dir, "fleet.toml")), escape.Shell(plan.KeyFile()), access+allow, plan.Fleet, access)
	_, err := io.WriteString(w, b.String())
	return err
}

// storeAdvice returns how to give the coordinators access to the plan's backup store, if it has one.
func storeAdvice(plan setup.Plan) string {
	store, _ := fleet.ParseStore(plan.Backup) // it has been checked
	access := plan.StoreAccess()
	path := func(name string) string { return escape.Shell(filepath.Join(plan.Dir, name)) }
	switch store.Kind {
	case fleet.StoreS3:
		return fmt.Sprintf("\nPut the backup store's access keys into %s, with mode 0600:\n\n"+
			"  [default]\n  aws_access_key_id = …\n  aws_secret_access_key = …\n", path(access.S3CredentialsFile))
	case fleet.StoreSSH:
		host, port, _ := net.SplitHostPort(store.Host)
		return fmt.Sprintf("\nGive the coordinators a login to the backup store:\n\n  ssh-keygen -q -t ed25519 -N '' -f %s\n"+
			"  ssh-copy-id -i %[1]s -p %[2]s %[3]s\n  ssh-keyscan -p %[2]s %[4]s >%[5]s\n",
			path(access.SSHKeyFile), port, escape.Shell(store.User+"@"+host), escape.Shell(host), path(access.KnownHostsFile))
	case fleet.StoreDirectory:
		return fmt.Sprintf("\nMount %s on all coordinators' hosts. It must be writable for a group other than root.\n",
			escape.Shell(store.Path))
	}
	return ""
}

// files returns the files to copy to node i.
func (n Next) files(i int) []string {
	out := []string{n.Plan.KeyFile()}
	if n.Tokens {
		out = append(out, n.Plan.TokenFile("agent-"+n.Plan.Nodes[i].Name))
	}
	if n.Tokens && i < setup.Coordinators {
		out = append(out, n.Plan.TokenFile(policy.RoleCoordinator))
	}
	for _, file := range []string{n.Environment.CAFile, n.Environment.CertFile, n.Environment.KeyFile} {
		if file != "" {
			out = append(out, file)
		}
	}
	return out
}

// join returns the join command for a node, assuming that only redfleet is installed.
func (n Next) join(i int, node setup.Node) string {
	line := fmt.Sprintf("redfleet join --key fleet.key --consul %s --node %s --address %s --install-engine",
		escape.Shell(n.MachinesConsul()), node.Name, node.Address)
	if n.Plan.Engine != fleet.EngineRedis { // Redis is the default
		line += " --engine " + n.Plan.Engine
	}
	if n.Tokens {
		line += fmt.Sprintf(" --token-file agent-%s.token", node.Name)
	}
	if i < setup.Coordinators {
		line += " --coordinator"
		if n.Plan.Deploy.Secure {
			line += " --require-tls"
		}
		if n.Tokens {
			line += " --coordinator-token-file coordinator.token"
		}
	}
	return line
}

// variables returns shell commands that reproduce init's Consul environment on a node. They prompt
// for any password.
func (n Next) variables() string {
	var b strings.Builder
	for _, v := range []struct{ name, value string }{
		{"CONSUL_CACERT", n.Environment.CAFile}, {"CONSUL_CLIENT_CERT", n.Environment.CertFile},
		{"CONSUL_CLIENT_KEY", n.Environment.KeyFile}, {"CONSUL_TLS_SERVER_NAME", n.Environment.ServerName},
	} {
		if v.value != "" {
			fmt.Fprintf(&b, "  export %s=%s\n", v.name, escape.Shell(filepath.Base(v.value)))
		}
	}
	if n.Environment.Auth != "" {
		b.WriteString("  read -rsp 'user:password for Consul: ' CONSUL_HTTP_AUTH && export CONSUL_HTTP_AUTH\n")
	}
	return b.String()
}

// MachinesConsul returns the address of each node's local Consul agent, using the scheme and port
// given to init. An address with a password or a path is a shared proxy and is returned unchanged.
func (n Next) MachinesConsul() string {
	address, err := consul.Address(n.Consul)
	if err != nil { // none was given
		return specfile.DefaultConsul
	}
	scheme, host, found := strings.Cut(address, "://")
	if !found {
		scheme, host = "http", address
	}
	if n.Environment.Auth != "" || strings.Contains(host, "/") {
		return address
	}
	u := url.URL{Host: host}
	if scheme == "https" {
		return "https://127.0.0.1:" + cmp.Or(u.Port(), "8501")
	}
	return "127.0.0.1:" + cmp.Or(u.Port(), "8500")
}
