package synchronous

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// server is a scripted server or sentinel.
type server struct {
	// Server is the state that it reports.
	insync.Server
	// delay precedes each reply. Commands that begin with refuses get the error reply refusal, if that is set.
	delay            time.Duration
	refuses, refusal string
	// threshold is that of the latency monitor, and fsync is how long each fsync takes.
	threshold string
	fsync     time.Duration
	// These are a sentinel's entry for the master, and its reply to CLIENT LIST.
	names, flags, failoverTimeout, clients string

	// commands has every change that it was sent, other than a new note, and logins the password of each connection.
	commands, logins []string
	polls            int
}

// liveConn is a connection to a node whose kernel still responds, however busy the server is.
type liveConn struct{ net.Conn }

func (liveConn) Acknowledging() bool { return true }

// SetReadDeadline succeeds after the peer has closed, as on a socket, so that the next read returns io.EOF.
func (c liveConn) SetReadDeadline(t time.Time) error {
	_ = c.Conn.SetReadDeadline(t)
	return nil
}

// DialContext connects to a scripted server.
func (r *rig) DialContext(_ context.Context, _, addr string) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range []*server{r.n1, r.n2, r.n3, r.sentinel} {
		if s.Addr.String() == addr && !s.Exited {
			client, conn := net.Pipe()
			go r.serve(s, conn)
			return liveConn{client}, nil
		}
	}
	return nil, syscall.ECONNREFUSED
}

// serve answers one pipeline at a time.
func (r *rig) serve(s *server, conn net.Conn) {
	defer conn.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		r.mu.Lock()
		var replies []byte
		for input := buffer[:n]; len(input) > 0 && !s.Exited; {
			command, used, _ := new(resp.Commands).Next(input, len(buffer), false)
			var args []string
			for _, arg := range resp.Args(nil, command, -1) {
				args = append(args, string(arg))
			}
			replies, input = append(replies, r.reply(s, args)...), input[used:]
		}
		delay, exited := s.delay, s.Exited
		r.mu.Unlock()
		if exited {
			return
		}
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
		}
		conn.Write(replies)
	}
}

func (r *rig) reply(s *server, args []string) []byte {
	line, last := strings.Join(args, " "), args[len(args)-1]
	is := func(prefix string) bool { return strings.HasPrefix(strings.ToUpper(line), prefix) }
	refused := s.refusal != "" && is(s.refuses)
	switch {
	case is("HELLO"):
		s.logins = append(s.logins, args[4])
		return resp.Command[string]()
	case is("REPLICAOF"), is("CLIENT KILL"), is("CLIENT UNPAUSE"), is("CLIENT SETNAME"), is("CONFIG SET"),
		is("PUBLISH"), is("SENTINEL SET"):
		s.commands = append(s.commands, line)
	case is("ACL USERS"):
		r.countPoll(s)
	}
	switch {
	case refused:
		return resp.Error(s.refusal)
	case is("INFO"):
		return resp.AppendBulk(nil, r.info(s))
	case is("CONFIG GET"):
		values := map[string]string{"appendonly": "yes", "appendfsync": "always", "no-appendfsync-on-rewrite": "no",
			insync.LatencyMonitor: s.threshold}
		return resp.Command(last, values[last])
	case is("CONFIG SET"):
		s.threshold = last
	case is("LATENCY LATEST") && s.fsync > 0:
		return append([]byte("*1\r\n"), resp.Command("aof-fsync-always", fmt.Sprint(time.Now().Unix()),
			fmt.Sprint(s.fsync.Milliseconds()))...)
	case is("ACL USERS") && s.Note.RunID != "":
		return resp.Command("default", s.Note.User())
	case is("ACL USERS"):
		return resp.Command("default")
	case is("ACL SETUSER"):
		s.Note = insync.FindNote(args)
		r.spread(s.Note.Record)
	case is("ACL DELUSER") && last == s.Note.User():
		s.Note, s.commands = insync.Note{}, append(s.commands, deleteNote)
	case is("REPLICAOF"):
		port, _ := strconv.Atoi(last)
		s.Master, s.Follows, s.LinkUp = last == "ONE", fleet.Addr{Host: fleet.Host(args[1]), Port: port}, false
		if s.Master || s.Follows == site.Nowhere() {
			s.Follows = fleet.Addr{}
		}
	case is("CLIENT LIST"):
		return resp.AppendBulk(nil, s.clients)
	case is("SENTINEL MASTER"):
		return resp.Command("ip", s.names, "port", "6379", "flags", s.flags, "config-epoch", "3", "failover-timeout", s.failoverTimeout)
	case is("SENTINEL SET"):
		s.failoverTimeout = last
	case is("PUBLISH"):
		s.names = strings.Split(last, ",")[5]
	}
	return []byte(resp.OK)
}

// info returns the reply to INFO. The AOF grows all the time.
func (r *rig) info(s *server) string {
	now := time.Now().UnixMicro()
	text := fmt.Appendf(nil, "run_id:%s\nmaster_replid:%s\nmaster_repl_offset:%d\naof_enabled:1\naof_last_write_status:ok\n"+
		"server_time_usec:%d\naof_current_size:%[4]d\n", s.RunID, s.ReplID, s.Offset, now)
	add := func(applies bool, format string, args ...any) {
		if applies {
			text = fmt.Appendf(text, format, args...)
		}
	}
	add(s.Master, "role:master\n")
	add(!s.Master, "role:slave\nmaster_host:%s\nmaster_port:%d\n", s.Follows.Host, s.Follows.Port)
	add(s.LinkUp, "master_link_status:up\n")
	add(s.Loading, "loading:1\n")
	add(s.Rewrite > 0, "aof_rewrite_in_progress:1\naof_rewrites:%d\n", s.Rewrite)
	add(s.Rewrite < 0, "aof_rewrite_scheduled:1\n")
	for i, replica := range r.servers() {
		add(replica.LinkUp && replica.Follows == s.Addr && !replica.Exited, "slave%d:ip=%s,port=6379,state=online,offset=%d\n", i,
			replica.Node, replica.Offset)
	}
	return string(text)
}
