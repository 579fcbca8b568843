//go:build e2e

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const virtualAddress, hookSecret = "198.51.100.100", "secret-part-of-the-url"

// startServices makes the laptop a backup store, and a webhook that appends its requests to /root/requests.
const startServices = `install -d -o admin /srv/backups
cat >hook <<'END'
while read -r line && [ "$line" != $'\r' ]; do
  echo "$line" >>/root/requests
  case $line in Content-Length:*) length=${line//[^0-9]/} ;; esac
done
head -c "$length" >>/root/requests
printf 'HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n'
END
systemd-run --quiet --unit=webhook systemd-socket-activate --accept --inetd -l 8080 bash /root/hook`

// editDirectory replaces the first group by the three examples, enables the example of a receiver, sets an option of the
// proxies, and supplies the secrets. Its arguments are the laptop's address and hookSecret.
const editDirectory = `sed -i '/^\[\[group\]\]/,/^## /{/^## /!d}; /^## /,$s/^# //' shop/fleet.toml
sed -i '/^# \[\[notify\]\]/,/^$/s/^# //; /^virtual_address/a max_clients = 5000' shop/hosts.toml
(umask 077; printf 'http://%[1]s:8080/%[2]s\r\n' >shop/secrets/notify.chat.url)
ssh-keygen -q -t ed25519 -N '' -f shop/secrets/backup.key
cat shop/secrets/backup.key.pub >>~admin/.ssh/authorized_keys
ssh-keyscan %[1]s >shop/secrets/known_hosts`

// TestDefaultsDirectory, the second scenario of `make test-defaults`, is described in the package comment.
func TestDefaultsDirectory(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{NoConsul: true, Packages: []string{"keepalived"},
		Create: func(_ string, o *machine.CreateOptions) { o.NetAdmin = true }})
	s.must(startServices + "\necho 'StrictHostKeyChecking accept-new' >.ssh/config")
	typed := []string{
		fmt.Sprintf("redfleet init --fleet shop %s --package 'dist/redfleet_*.deb' --ssh-user admin %s --virtual-address %s "+
			"--backup ssh://admin@%s/srv/backups", nodesFlag(s.hosts), ownConsul, virtualAddress, s.laptop.Address),
		fmt.Sprintf(editDirectory, s.laptop.Address, hookSecret),
		"redfleet deploy shop 2>&1",
	}
	var printed string
	for _, command := range typed {
		printed = s.must(command)
		t.Logf("$ %s\n%s", command, printed)
	}
	clients := s.printedClients(printed)
	if len(clients) != 3 || strings.Contains(printed, "No backups") {
		t.Error("want three groups with an address, and no note on backups")
	}
	s.eventually("ls /srv/backups/shop/jobs/backups/*/manifest.json /srv/backups/shop/sessions/backups/*/manifest.json")
	secrets := []string{hookSecret, strings.TrimSpace(s.must("sed -n 5p shop/secrets/backup.key"))}
	s.checkNoSecret("the output", []byte(printed), secrets)
	s.checkHostSecrets(s.hosts[0], append(strings.Fields(s.must("grep ^AGE-SECRET shop/fleet.key")), secrets...), true)
	s.checkIdle(s.hosts)

	lost := s.rebootInTurn(clients)
	fmt.Printf("directory commands=%d groups=%d lost=%d\n",
		strings.Count("\n"+strings.Join(typed, "\n"), "\nredfleet "), len(clients), lost)
	if lost > 0 {
		t.Errorf("%d acknowledged writes were lost", lost)
	}
	s.eventually("grep -q 'POST /" + hookSecret + "' requests")
	s.checkManualEdit()
	s.checkRestoredGroup()
}

// printedClients returns a client with default options for each group's address in deploy's output.
func (s *site) printedClients(printed string) map[string]*goredis.Client {
	s.t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(s.must(". shop/env; redfleet tls ca")))
	clients := map[string]*goredis.Client{}
	for _, m := range regexp.MustCompile(`Connect to group (\S+):\n +address +(\S+)`).FindAllStringSubmatch(printed, -1) {
		group, address := m[1], m[2]
		if url := strings.TrimSpace(s.must(". shop/env; redfleet url " + group)); url != "rediss://app@"+address {
			s.t.Errorf("deploy prints %s, and url %s", address, url)
		}
		c := goredis.NewClient(&goredis.Options{Addr: address, Username: "app", Password: s.userPassword(group, "app"),
			Dialer: s.Dialer(config)})
		s.t.Cleanup(func() { _ = c.Close() })
		clients[group] = c
	}
	return clients
}

// rebootInTurn reboots each host while the clients write, and returns the number of acknowledged writes that are lost.
// Every client must be served while a host is down.
func (s *site) rebootInTurn(clients map[string]*goredis.Client) (lost int) {
	s.t.Helper()
	writers := map[string]*writetest.Writer{}
	for group, c := range clients {
		writers[group] = writetest.Start(s.t, writetest.Unique(), writePause, writetest.Set(c))
	}
	waitWrites := func() {
		for _, w := range writers {
			w.WaitMoreWithin(s.t, recoveryLimit, servingWrites)
		}
	}
	for _, n := range s.hosts {
		waitWrites()
		errtest.Must(s.t, n.Shutdown(s.ctx))
		waitWrites()
		errtest.Must(s.t, n.BootAgain(s.ctx))
		s.eventually(". shop/env; redfleet verify --wait")
	}
	for group, w := range writers {
		written := w.Stop().Acknowledged
		var missing writetest.Writes
		waittest.NoError(s.t, recoveryLimit, func() (err error) { missing, err = written.Missing(s.ctx, clients[group]); return err })
		s.t.Logf("%s: %d writes acknowledged, %d lost, longest pause %.1f s",
			group, len(written), len(missing), written.Gap().Seconds())
		lost += len(missing)
	}
	return lost
}

// checkManualEdit checks that deploy stops at an edit on a host, and spreads it once it has been pulled.
func (s *site) checkManualEdit() {
	s.t.Helper()
	s.on(s.hosts[1], "sed -i 's/^max_clients = 5000/max_clients = 4321/' /etc/redfleet/proxy.toml")
	before := s.snapshot(s.hosts)
	s.refused("redfleet deploy shop", admin.ExitFailed, "n2: proxy.max_clients is 4321, and would be 5000", "redfleet pull shop")
	s.unchanged(before, s.hosts)
	s.must("redfleet pull shop")
	s.deploy("")
	s.on(s.hosts[0], "grep -x 'max_clients = 4321' /etc/redfleet/proxy.toml")
}

// checkRestoredGroup checks that deploy leaves a restored group alone, and that a pulled directory changes nothing.
func (s *site) checkRestoredGroup() {
	s.t.Helper()
	s.must(fmt.Sprintf(`install -m 600 shop/secrets/backup.key .ssh/id_ed25519; cat shop/secrets/known_hosts >>.ssh/known_hosts
apt-get update -q; apt-get install -qy --no-install-recommends redis-server # restore needs an engine
. shop/env; redfleet restore staging --of sessions --nodes n1,n2,n3 --from ssh://admin@%s/srv/backups --yes`, s.laptop.Address))
	if result := s.deploy(""); !strings.Contains(fmt.Sprint(result.Notes), "(staging)") ||
		fmt.Sprint(result.WithoutBackups) != "[staging]" {
		s.t.Errorf("deploy should name the restored group, and that it has no backups: %+v", result)
	}
	s.t.Log(s.must("rm -r shop/secrets; redfleet pull shop; cat shop/fleet.toml shop/hosts.toml"))
	if result := s.deploy(""); result.Changed {
		s.t.Errorf("the pulled directory changes the fleet: %+v", result)
	}
}

// TestDeployCorrectsMemoryForAReplacement replaces a dead host by one that the stored maxmemory does not fit. It also
// gives the coordinators a directory as their backup store.
func TestDeployCorrectsMemoryForAReplacement(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts[:3], ownConsul)
	s.must(`printf 'maxmemory = "100mb"\n' >>shop/fleet.toml
printf '[[group]]\nname = "cart"\nnodes = ["n1", "n2", "n3"]\nconfig.maxmemory = "100mb"\n' >>shop/fleet.toml`)
	t.Log(s.must("redfleet deploy shop --accept-new-host-keys 2>&1"))
	// Each limit fits, and running servers are not checked against their sum.
	s.must(`sed -i "s/100mb/$(awk '/MemTotal/ { print int($2 * 0.6) }' /proc/meminfo)kb/" shop/fleet.toml`)
	s.deploy("")

	dead, spare := s.hosts[2], s.hosts[3]
	errtest.Must(t, dead.PowerOff(s.ctx))
	s.dropHost(dead)
	s.addHost(spare, "roles = [\"node\", \"coordinator\", \"proxy\", \"consul-server\"]\nreplaces = \"n3\"")
	s.must(`sed -i 's/"n3"/"n4"/' shop/fleet.toml`)
	s.eventually("redfleet deploy shop --accept-new-host-keys --dry-run 2>&1 | grep 'n4: memory: '")
	s.must(`sed -i 's/"[0-9]*kb"/"200mb"/' shop/fleet.toml`)
	t.Log(s.must("redfleet deploy shop --dry-run 2>&1"))
	t.Log(s.must("redfleet deploy shop --yes --timeout 3m 2>&1"))

	hosts := without(s.hosts, dead)
	s.must(`echo 'backup = { to = "/srv/backups", every = "1d" }' >>shop/fleet.toml`)
	s.refused("redfleet deploy shop", admin.ExitFailed, "/srv/backups must be a directory that a group other than root can write to")
	for _, n := range hosts {
		s.on(n, "groupadd --system --gid 800 redfleet-backup; install -d -m 2770 -g redfleet-backup /srv/backups")
	}
	s.deploy("--yes") // waits for a test write to the store
	s.checkIdle(hosts)
}
