//go:build long

package users

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func defaultUser(rules string) string {
	return fmt.Sprintf("\ndefault_user = { commands = [%q] }", rules)
}

func (s *site) admin() login {
	user, password := fleet.ForAdmin.Login(s.Password())
	return login{user, password}
}

// eventually waits until the reply to a command contains text.
func (s *site) eventually(at fleet.Addr, as login, text string, command ...any) {
	s.t.Helper()
	waittest.NoError(s.t, waitLimit, func() error {
		reply := s.send(at, as, command...)
		return fleettest.Expect(strings.Contains(reply, text), "%s answers %v with %s", at, command, reply)
	})
}

// checkOverwrite checks that a restore replaces the data, as seen through a proxy.
func (s *site) checkOverwrite(through fleet.Addr) {
	s.t.Helper()
	store := s.t.TempDir()
	s.eventually(through, s.root(), "OK", "SET", "cart", "saved")
	s.Run("backup", "main", "--to", store)
	s.wantReply([]fleet.Addr{through}, s.root(), "OK", "SET", "cart", "later")
	s.Run("restore", "main", "--from", store, "--overwrite", "main")
	s.wantReply([]fleet.Addr{through}, s.root(), "saved", "GET", "cart")
	s.wantReply([]fleet.Addr{through}, s.root(), "OK", "SET", "cart", "later")
	s.Run("restore", "main", "--from", store, "--match", "c*", "--replace")
	s.wantReply([]fleet.Addr{through}, s.root(), "saved", "GET", "cart")
}

// applyWithClient applies the spec, and checks that a client of the default user keeps its connection to a proxy.
func (s *site) applyWithClient(through fleet.Addr) {
	s.t.Helper()
	pool := goredis.NewClient(&goredis.Options{Addr: through.String(), Password: s.Password(), MaxRetries: -1})
	defer pool.Close()
	conn := pool.Conn()
	defer conn.Close()
	errtest.Must(s.t, conn.Exists(s.t.Context(), "cart").Err())
	s.apply()
	errtest.Must(s.t, conn.Exists(s.t.Context(), "cart").Err())
}

// TestDefaultUserLong restricts the default user of a serving group, and runs what used to depend on that user.
func TestDefaultUserLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, &fleettest.Nets{})
	const group = three + sentinel + "\ndurability = \"synchronous\""
	s.group = three + sentinel
	s.apply()
	through := s.proxy()
	s.group = group // needs the proxy
	s.apply()
	all := append(s.servers(), through)
	s.eventually(through, s.root(), "OK", "SET", "cart", "first")

	s.group = group + defaultUser("+@all -nosuchcommand")
	s.Fails(`refuses "-nosuchcommand"`, "apply", s.spec())
	s.group = group + defaultUser("+@all -@dangerous")
	s.applyWithClient(through)
	s.wantReply(all, s.root(), "NOPERM", "KEYS", "*")
	s.checkOverwrite(through)

	s.Run("failover", "main", "--yes")
	s.eventually(through, s.root(), "OK", "SET", "cart", "switched")

	// A client that is logged in stays so, which needs the proxy to learn the new password.
	app := goredis.NewClient(&goredis.Options{Addr: through.String(), Password: s.Password(), MaxRetries: -1})
	defer app.Close()
	errtest.Must(t, app.Ping(t.Context()).Err())
	s.Run("credentials", "rotate", "main", "--grace", "0", "--yes", "--wait")
	errtest.Must(t, app.RPush(t.Context(), "queue", "job").Err())
	errtest.Must(t, app.BLPop(t.Context(), waitLimit, "queue").Err()) // on a new connection to the master

	// The server of a replaced disk has the rules in its first file.
	replica := s.WaitServing(waitLimit).Replicas[0].Addr
	n := s.node(replica)
	dir := apply.Dir(s.AgentConfig(n).DataDir, fleet.NewInstanceID(fleet.KindRedis, "main", replica.Port))
	_ = s.Agents[n].Stop()
	s.kill(fleet.KindRedis, replica)
	errtest.Must(t, os.RemoveAll(dir))
	s.Agents[n] = s.StartAgent(n, nil)
	var reply string
	waittest.For(t, waitLimit, "the server starts", func() bool {
		reply = s.send(replica, s.root(), "KEYS", "*")
		return !strings.Contains(reply, "refused")
	})
	if !strings.Contains(reply, "NOPERM") {
		t.Fatalf("the new server answers KEYS with %s", reply)
	}
	s.WaitServing(waitLimit)

	s.wantReply([]fleet.Addr{replica}, s.admin(), "OK", "ACL", "SETUSER", "default", "+keys")
	waittest.For(t, waitLimit, "status shows the change", func() bool {
		return strings.Contains(strings.Join(strings.Fields(s.Run("status")), " "), "user default was changed")
	})

	s.group = group
	s.applyWithClient(through)
	s.wantReply(all, s.root(), "[cart]", "KEYS", "c*")
	s.WaitServing(waitLimit)
}

// TestDefaultUserOfClusterLong imports into and reshards a cluster whose default user was restricted from the start.
func TestDefaultUserOfClusterLong(t *testing.T) {
	t.Parallel()
	s := newSite(t, &fleettest.Nets{})
	// As after an adoption, the group has no other internal users.
	cluster := "topology = \"cluster\"\ninstances = 3\nown_users = false" + defaultUser("+@all -flushall -flushdb -keys -migrate -restore")
	s.group = three + cluster
	s.apply()
	through := s.proxy()

	at := fleet.Addr{Host: s.Host(8), Port: fleet.DefaultPort}
	conf := fmt.Appendf(nil, "bind %s\nsave \"\"\nrequirepass old\n", at.Host)
	source := redistest.Start(t, redistest.Write(t, t.TempDir(), "redis.conf", conf), at.String(), "old")
	const keys = 50
	for i := range keys {
		source.Do("RPUSH", fmt.Sprint("list:", i), "imported")
	}
	s.Run("import", "main", "--from", "redis://"+at.String(), "--password-file", s.WriteFile("old.pass", "old"),
		"--cut-over", "--pause", "15s")

	s.group = `nodes = ["n1", "n2", "n3", "n4"]` + "\nshards = 4\n" + cluster
	s.apply()
	for i := range keys {
		s.eventually(through, s.root(), "imported", "LINDEX", fmt.Sprint("list:", i), 0)
	}
	s.wantReply(slices.Concat(s.servers(), []fleet.Addr{through}), s.root(), "NOPERM", "FLUSHALL")
	s.checkOverwrite(through)
}
