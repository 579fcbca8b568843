//go:build e2e

package maintain

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// stepLimit is how long a run may take to reach a step on a busy host.
const stepLimit = 6 * time.Minute

// site is a fleet named shop, with its directory on the laptop.
type site struct {
	*machinetest.Site
	t   *testing.T
	ctx context.Context //nolint:containedctx // lives as long as the test
	// keptOff holds the hosts that are not booted again once they are off.
	keptOff *sync.Map
}

// newSite boots the machines. A reboot turns a machine off, so the site turns it on again.
func newSite(t *testing.T, hosts int, o machinetest.Options) *site {
	t.Helper()
	ctx := machinetest.Context(t, 40*time.Minute)
	s := &site{Site: machinetest.NewSite(ctx, t, hosts, o), t: t, ctx: ctx, keptOff: &sync.Map{}}
	booting, stop := context.WithCancel(ctx)
	var booters sync.WaitGroup
	t.Cleanup(func() { stop(); booters.Wait() })
	for _, n := range s.Hosts {
		booters.Go(func() {
			for ctxtime.Sleep(booting, 200*time.Millisecond) == nil {
				if _, kept := s.keptOff.Load(n); !kept && !n.On() {
					if err := n.BootAgain(booting); err != nil {
						t.Log(err)
					}
				}
			}
		})
	}
	return s
}

// scenario runs a subtest on the same fleet.
func (s *site) scenario(name string, run func(*site)) {
	s.t.Run(name, func(t *testing.T) {
		own := *s
		own.t = t
		run(&own)
	})
}

func (s *site) must(script string) string {
	s.t.Helper()
	return s.MustType(s.ctx, s.t, script)
}

func (s *site) on(n *machine.Node, script string) string {
	s.t.Helper()
	return strings.TrimSpace(machinetest.Shell(s.ctx, s.t, n, script))
}

func (s *site) decode(script string, into any) {
	s.t.Helper()
	errtest.Must(s.t, json.Unmarshal([]byte(s.must(script)), into))
}

// deploy gives the hosts the roles, which are in TOML. settings precedes them in hosts.toml, and groups is in the spec.
func (s *site) deploy(initFlags, settings, groups string, roles map[*machine.Node]string) (result deploy.Result) {
	s.t.Helper()
	var nodes []string
	hosts := "packages = [\"../dist/redfleet_*.deb\"]\noptional_client_certs = true\n[ssh]\nuser = \"admin\"\n" + settings
	for _, n := range s.Hosts {
		nodes = append(nodes, fmt.Sprintf("%s=%s", n.Name, n.Address))
		hosts += fmt.Sprintf("\n[[host]]\nname = %q\naddress = \"%s\"\nroles = [%s]\n", n.Name, n.Address, roles[n])
	}
	s.must("redfleet init --fleet shop --package 'dist/redfleet_*.deb' --nodes " + strings.Join(nodes[:3], ",") + " " + initFlags)
	errtest.Must(s.t, s.Laptop.PutFile(s.ctx, "/root/shop/hosts.toml", []byte(hosts), 0o644))
	errtest.Must(s.t, s.Laptop.PutFile(s.ctx, "/root/shop/fleet.toml", []byte("[fleet]\nname = \"shop\"\n"+groups), 0o644))
	s.decode("redfleet deploy shop --accept-new-host-keys -o json", &result)
	return result
}

// exits checks that a command exits with code and prints each of the texts.
func (s *site) exits(script string, code int, texts ...string) {
	s.t.Helper()
	r := s.Type(s.ctx, s.t, script)
	s.t.Logf("$ %s\n%s%s", script, r.Stderr, r.Stdout)
	if r.Code != code {
		s.t.Fatalf("exit status %d, want %d", r.Code, code)
	}
	for _, text := range texts {
		if !strings.Contains(r.Stderr+r.Stdout, text) {
			s.t.Fatalf("the output lacks %q", text)
		}
	}
}

// start runs a command line in the background as cron does: in its own session, without input, and with few variables.
func (s *site) start(line string) {
	s.t.Helper()
	errtest.Must(s.t, s.Laptop.PutFile(s.ctx, "/root/job", []byte("echo $$ >pid; exec "+line), 0o644))
	s.must(`rm -f status pid; : >log
systemd-run --quiet --collect --property=KillMode=process --working-directory=/root \
  env -i HOME=/root PATH=/usr/bin:/bin sh -c 'setsid -w sh job >log 2>&1; echo $$? >status'`)
}

// reach waits until the background run has printed text.
func (s *site) reach(text string) {
	s.t.Helper()
	out := s.must(fmt.Sprintf(`for _ in $(seq %d); do ! grep -qF %q log && [ ! -s status ] || break; sleep 0.1; done; cat log`,
		int(stepLimit.Seconds())*10, text))
	if !strings.Contains(out, text) {
		s.t.Fatalf("the run has not printed %q:\n%s", text, out)
	}
}

// ends checks that the background run exits with code, and has printed each of the texts.
func (s *site) ends(code int, texts ...string) {
	s.t.Helper()
	s.exits("until [ -s status ]; do sleep 0.2; done; cat job; echo; cat log; exit $(cat status)", code, texts...)
}

// kill sends SIGKILL to the background run once it has printed text.
func (s *site) kill(text string) {
	s.t.Helper()
	s.reach(text)
	s.must("kill -KILL $(cat pid)")
	s.ends(128 + 9)
}

// traces describes for each host how often it has booted, and the lines that commands have added to /root/patched.
func (s *site) traces() (all []string) {
	s.t.Helper()
	for _, n := range s.Hosts {
		all = append(all, s.on(n, `touch /root/patched
echo "$(journalctl --list-boots --quiet | grep -cv IDX) boots:" $(cat /root/patched)`))
	}
	return all
}

func (s *site) wantTraces(want ...string) {
	s.t.Helper()
	if got := s.traces(); !slices.Equal(got, want) {
		s.t.Fatalf("the hosts have\n%q, want\n%q", got, want)
	}
}

func (s *site) status() (status fleetstatus.Status) {
	s.t.Helper()
	s.decode(". shop/env; redfleet status -o json", &status)
	return status
}

// masters returns the node of each group's and each shard's master.
func (s *site) masters() map[string]string {
	s.t.Helper()
	masters := map[string]string{}
	for _, g := range s.status().Groups {
		if g.Master != nil {
			masters[g.Name] = g.Master.Node
		}
		for _, shard := range g.Shards {
			masters[g.Name+"/"+strconv.Itoa(shard.Shard)] = shard.Master.Node
		}
	}
	return masters
}

func (s *site) wantDrained(nodes ...string) {
	s.t.Helper()
	var verdict fleetstatus.Verdict
	errtest.Must(s.t, json.Unmarshal([]byte(s.Type(s.ctx, s.t, ". shop/env; redfleet verify -o json").Stdout), &verdict))
	var drained []string
	for _, c := range verdict.Checks {
		if c.Name == fleetstatus.CheckDrained {
			drained = append(drained, strings.Fields(c.Seen)[0])
		}
	}
	if !slices.Equal(drained, nodes) {
		s.t.Fatalf("the drained nodes are %q, want %q", drained, nodes)
	}
}

// webhook stores the body of each request. systemd starts it per connection.
const webhook = `#!/bin/bash
while read -r line && [ "$line" != $'\r' ]; do [[ ${line,,} != content-length:* ]] || length=${line//[^0-9]/}; done
echo "$(head -c "$length")" >>/root/messages
printf 'HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n'
`

// startReceiver makes the coordinators send to a webhook on the laptop, with the filter of the monitoring guide.
func (s *site) startReceiver(coordinators []*machine.Node) {
	s.t.Helper()
	errtest.Must(s.t, s.Laptop.PutFile(s.ctx, "/root/webhook", []byte(webhook), 0o755))
	s.must("touch messages; systemd-run --quiet systemd-socket-activate --listen 8099 --accept --inetd /root/webhook")
	for _, n := range coordinators {
		s.on(n, fmt.Sprintf(`umask 077; echo http://%s:8099/ >/etc/redfleet/notify.url
printf '\n[[notify]]\nname = "chat"\nurl_file = "/etc/redfleet/notify.url"\nmin_severity = "notice"\n' >>/etc/redfleet/coordinator.toml
systemctl restart redfleet-coordinator`, s.Laptop.Address))
	}
}

// message is what the webhook receives.
type message struct {
	ID, Text string
	fleet.Event
}

// messages returns what the webhook has received since a time. A coordinator that stops may repeat its last message.
func (s *site) messages(since time.Time) (all []message) {
	s.t.Helper()
	for line := range strings.Lines(s.must("cat messages")) {
		var m message
		errtest.Must(s.t, json.Unmarshal([]byte(line), &m))
		if m.At.After(since) && !slices.ContainsFunc(all, func(other message) bool { return other.ID == m.ID }) {
			all = append(all, m)
		}
	}
	return all
}

// awaitMessage waits until the webhook has received a message of this kind that contains text.
func (s *site) awaitMessage(since time.Time, kind fleet.EventKind, text string) (found message) {
	s.t.Helper()
	waittest.NoError(s.t, 2*time.Minute, func() error {
		all := s.messages(since)
		for _, found = range all {
			if found.Kind == kind && strings.Contains(found.Text, text) {
				return nil
			}
		}
		return fmt.Errorf("the webhook has no %s with %q, only:\n%s", kind, text, textsOf(all))
	})
	return found
}

func textsOf(messages []message) (texts string) {
	for _, m := range messages {
		texts += fmt.Sprintf("%s %s: %s\n", m.At.Format(time.TimeOnly), m.Kind, m.Text)
	}
	return texts
}
