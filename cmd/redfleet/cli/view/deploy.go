package view

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// Deployment writes the result of `redfleet deploy` or `redfleet uninstall`.
func Deployment(w io.Writer, r deploy.Result) error {
	var b strings.Builder
	hosts := text.Count(len(r.Hosts), "host")
	switch {
	case r.DryRun && r.Changed:
		fmt.Fprintf(&b, "\nredfleet deploy would make these changes to fleet %s:\n", r.Fleet)
		for _, h := range r.Hosts {
			for _, change := range h.Changes {
				fmt.Fprintf(&b, "  %s: %s\n", h.Name, change)
			}
		}
		for _, change := range r.Spec {
			fmt.Fprintf(&b, "  spec: %s\n", change)
		}
	case r.DryRun:
		fmt.Fprintf(&b, "\nFleet %s is up to date on %s.\n", r.Fleet, hosts)
	case !r.Verified:
		fmt.Fprintf(&b, "\nFleet %s was uninstalled from %s.\n", r.Fleet, hosts)
	case r.Changed:
		fmt.Fprintf(&b, "\nFleet %s is deployed and verified on %s.\n", r.Fleet, hosts)
	default:
		fmt.Fprintf(&b, "\nFleet %s is verified on %s. Nothing was changed.\n", r.Fleet, hosts)
	}
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "note: %s\n", note)
	}
	if r.Verified {
		connecting(&b, r)
	}
	if len(r.WithoutBackups) > 0 {
		fmt.Fprintf(&b, "\nNo backups are scheduled for %s.\nSet to and every under [group.backup] in %s, and deploy again.\n",
			groupList(r.WithoutBackups), filepath.Join(r.Dir, setup.SpecFile))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func groupList(names []string) string {
	if len(names) == 1 {
		return "group " + names[0]
	}
	return "the groups " + text.List(names)
}

// Pull writes the result of `redfleet pull`.
func Pull(w io.Writer, r deploy.Result) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nThe directory %s now describes fleet %s as it is deployed on %s.\n", r.Dir, r.Fleet, text.Count(len(r.Hosts), "host"))
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "note: %s\n", note)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// connecting writes how applications and the operator reach a deployed fleet.
func connecting(b *strings.Builder, r deploy.Result) {
	line := func(label string, addresses []fleet.Addr, suffix string) {
		var texts []string
		for _, a := range addresses {
			texts = append(texts, a.String())
		}
		if len(texts) > 0 {
			fmt.Fprintf(b, "  %-10s %s%s\n", label, strings.Join(texts, " "), suffix)
		}
	}
	for _, g := range r.Groups {
		fmt.Fprintf(b, "\nConnect to group %s:\n", g.Name)
		if g.Address != nil {
			line("address", []fleet.Addr{*g.Address}, "")
		}
		line("proxies", g.Proxies, "")
		if line("sentinels", g.Sentinels, ", master name "+g.MasterName); len(g.Sentinels) == 0 {
			line("servers", g.Servers, "")
		}
		if g.User != "" {
			fmt.Fprintf(b, "  %-10s %s\n", "user", g.User)
		}
		if g.TLS && !g.ClientCertificate {
			b.WriteString("  Clients of the proxies need TLS and a password. All others also need a certificate.\n")
		}
		if g.Synchronous {
			fmt.Fprintf(b, "  %s\n", fleetstatus.SynchronousScope)
		}
	}
	if slices.ContainsFunc(r.Groups, func(g deploy.GroupResult) bool { return g.Address == nil && len(g.Proxies) > 0 }) {
		fmt.Fprintf(b, "\nA proxy's address stops working while its host is down. Give applications all the proxies, or one address\n"+
			"that survives a host: set virtual_address or a shared hostname under [proxy] in %s, and deploy again.\n",
			filepath.Join(r.Dir, setup.HostsFile))
	}
	if len(r.WebUI) > 0 {
		fmt.Fprintf(b, "\nOpen the web UI:\n  %s\n", strings.Join(r.WebUI, " "))
		fmt.Fprintf(b, "  Sign in with the token in %s.\n", r.TokenFile)
	}
	commands, width := nextCommands(r), 0
	for _, c := range commands {
		width = max(width, len(c.Command))
	}
	b.WriteString("\nNext:\n")
	for _, c := range commands {
		fmt.Fprintf(b, "  %-*s  # %s\n", width, c.Command, c.What)
	}
	fmt.Fprintf(b, "\nBack up the directory %s in a safe place. Without its fleet key, backups cannot be restored if the\nhosts are lost too.\n", r.Dir)
}

// nextCommands returns the commands that give the operator what is needed to use a deployed fleet.
func nextCommands(r deploy.Result) []Hint {
	commands := []Hint{{". " + escape.Shell(filepath.Join(r.Dir, "env")), "point the next commands at this fleet"}}
	add := func(command, what string) {
		if !slices.ContainsFunc(commands, func(h Hint) bool { return h.Command == command }) {
			commands = append(commands, Hint{command, what})
		}
	}
	if len(r.Groups) == 0 {
		add("redfleet adopt --all --dry-run", "find the Redis that runs on the hosts")
	}
	var needCA []string
	for _, g := range r.Groups {
		name := "GROUP"
		if len(r.Groups) == 1 {
			name = g.Name
		}
		add("redfleet status", "the master and its replicas")
		if g.User != "" {
			add("redfleet credentials show "+name+" --user "+g.User, "the password for applications")
		} else {
			add("redfleet credentials show "+name, "the password")
		}
		if g.ClientCertificate {
			add("redfleet tls issue "+name+" app --wait", "a client certificate and the CA")
		} else if g.TLS {
			needCA = []string{"applications"}
		}
	}
	if len(r.WebUI) > 0 && strings.HasPrefix(r.WebUI[0], "https:") {
		needCA = append(needCA, "your browser")
	}
	if len(needCA) > 0 {
		add("redfleet tls ca >ca.pem", "the CA for "+text.List(needCA))
	}
	return commands
}
