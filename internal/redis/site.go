package redis

import (
	"context"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// neverFor exceeds any real link downtime. Redis 6.2 counts from 1970 if the link was never up.
const neverFor = 20 * 365 * 24 * time.Hour

// Site reads a server's cross-site replication state in one round trip, or two for a new process.
func (s *Server) Site(ctx context.Context, group string) site.Server {
	server := site.Server{Addr: s.addr, Asked: true}
	commands := [][]any{command("ACL", "USERS"), command("CONFIG", "GET", "masteruser"),
		command("CONFIG", "GET", "min-replicas-to-write"), command("INFO", "server"), command("INFO", "persistence"),
		command("INFO", "replication"), command("INFO", "keyspace"), command("INFO", "memory"),
		command("INFO", "cluster")}
	if s.masterUser != "" { // fleet.ForRedfleet may not run ACL USERS
		commands[0] = command("ACL", "LIST")
	}
	replies, err := s.pipeline(ctx, commands...)
	if closedByPeer(err) { // a change of role closes connections, and the pool cannot detect that under TLS
		replies, err = s.pipeline(ctx, commands...)
	}
	for _, r := range replies {
		if err == nil && r.Err() != nil {
			err = s.wrapError("INFO", r.Err())
		}
	}
	if err != nil {
		server.Error = err.Error()
		return server
	}
	var in Info
	for _, r := range replies[3:] {
		section, _ := r.Text()
		EachInfoLine(section, in.parseField)
		EachInfoLine(section, func(key, value string) {
			server.Cluster = server.Cluster || key == "cluster_enabled" && value == "1"
		})
	}
	in.finishParsing()
	if server.Modules, err = s.modulesOf(ctx, in.RunID); err != nil {
		server.Error = err.Error()
		return server
	}
	users, _ := replies[0].StringSlice()
	for i, line := range users {
		users[i], _, _ = strings.Cut(strings.TrimPrefix(line, "user "), " ")
	}
	server.Marks = slices.DeleteFunc(users, func(user string) bool { return !site.IsMark(user) })
	server.Answered = true
	server.RunID = in.RunID
	server.Mark = site.MarkOf(group, server.Marks)
	server.Hidden = site.IsLogin(directive(replies[1]))
	server.Master = in.Role == fleet.RoleMaster
	server.Follows = in.Master
	server.Link = in.LinkUp
	server.Syncing = in.SyncInProgress
	server.Loading = in.Loading
	server.ReplID = in.ReplID
	server.ReplID2 = in.ReplID2
	server.Offset = in.Offset
	server.SecondOffset = in.SecondOffset
	server.Keys = in.Keys
	server.Shard = site.PublishedShard(group, server.Marks)
	server.Frozen = server.Cluster && directive(replies[2]) == FrozenReplicas
	server.Counts = directive(replies[2]) != "0" && !server.Frozen
	server.Durable = in.AOF && !in.AOFRewrite
	server.Silent = in.LinkIdle
	if !server.Link {
		server.Silent = in.LinkDownFor
	}
	if server.Master || server.Silent > neverFor {
		server.Silent = -1
	}
	return server
}

// processModules are the modules of the process with a run ID.
type processModules struct {
	runID string
	names []string
}

// modulesOf queries a process's modules once. They are loaded at startup, and their INFO can be large.
func (s *Server) modulesOf(ctx context.Context, runID string) ([]string, error) {
	if known := s.modules.Load(); known != nil && known.runID == runID {
		return known.names, nil
	}
	section, err := s.do(ctx, "INFO", "modules")
	if err != nil {
		return nil, err
	}
	names := loadedModules(text(section))
	s.modules.Store(&processModules{runID, names})
	return names, nil
}

// loadedModules returns the names in INFO modules, except those that Redis 8 and Valkey 9 have built in.
func loadedModules(section string) (names []string) {
	EachInfoLine(section, func(key, value string) {
		name, _, _ := strings.Cut(strings.TrimPrefix(value, "name="), ",")
		if key == "module" && name != "vectorset" && name != "lua" {
			names = append(names, name)
		}
	})
	return names
}

// replicatesAsExpected reports whether Observe's replies show the group's replication credentials. A
// standby login has the group password even in a group with internal users.
func (s *Server) replicatesAsExpected(replies []*goredis.Cmd) bool {
	password := digestOf(directive(replies[configMasterAuth]))
	if s.masterUser == "" || site.IsLogin(directive(replies[configMasterUser])) {
		return password == s.digest
	}
	return password == s.masterAuth && directive(replies[configMasterUser]) == s.masterUser
}

// SetMark creates a site marker user and then deletes the old ones.
func (s *Server) SetMark(ctx context.Context, user string, old []string) error {
	_, err := s.do(ctx, "ACL", "SETUSER", user, "off")
	for _, other := range old {
		if err == nil && other != user {
			_, err = s.do(ctx, "ACL", "DELUSER", other)
		}
	}
	return err
}

// Admit creates a replication-only user.
func (s *Server) Admit(ctx context.Context, user, password string) error {
	_, err := s.do(ctx, "ACL", "SETUSER", user, "on", "resetpass", PasswordRule(password), "+psync", "+replconf", "+ping")
	return err
}

// AdmitOnly replaces the passwords of the users created by Admit.
func (s *Server) AdmitOnly(ctx context.Context, passwords ...string) error {
	reply, err := s.do(ctx, "ACL", "USERS")
	users, _ := reply.([]any)
	for _, user := range users {
		if err == nil && site.IsLogin(text(user)) {
			err = s.accept(ctx, command("ACL", "SETUSER", user, "resetpass"), passwords)
		}
	}
	return err
}

// BeginSave sends BGSAVE, which fails while another child process runs.
func (s *Server) BeginSave(ctx context.Context) error {
	return s.doDespiteLink(ctx, "BGSAVE")
}

// EndMasterLink closes a replica's connection to its master. The replica then reconnects.
func (s *Server) EndMasterLink(ctx context.Context) error {
	_, err := s.do(ctx, "CLIENT", "KILL", "TYPE", "master")
	return err
}

// EndSiteClients closes the connections of standby servers, and those opened through ForSite.
func (s *Server) EndSiteClients(ctx context.Context) error {
	all, err := s.Connections(ctx)
	if err != nil {
		return err
	}
	return s.End(ctx, slices.DeleteFunc(all, func(c Connection) bool { return !c.Site })...)
}
