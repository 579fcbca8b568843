package relay

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// login is what sessions that share a link have in common.
type login struct {
	// In is set once the client has authenticated.
	In bool
	// User and Password are empty for the default user, whose links use the route's password. As in
	// Redis, a client stays authenticated when the password changes.
	User, Password string
	DB             int
	Protocol       resp.Version
}

func (as login) sameUser(other login) bool {
	return as.In == other.In && as.User == other.User && as.Password == other.Password
}

// authState is what the relay knows about passwords in addition to the route.
type authState struct {
	// lastAccepted is the default user's last accepted password, used until the route has one.
	lastAccepted string
	// successors holds the encrypted new passwords of rotated users; see fleet.Route.Successors.
	successors map[string][]string
	lockout    Lockout
}

// defaultPassword returns the default user's password, or "" if it is unknown.
func (r *Relay) defaultPassword() string { return cmp.Or(r.route.Password, r.auth.lastAccepted) }

// defaultLogin returns the default user's initial login.
func defaultLogin() login { return login{In: true, Protocol: resp.V2} }

// hasDefaultLogin reports whether the relay can log in as the default user.
func (r *Relay) hasDefaultLogin() bool {
	return r.route.ProxyPassword == "" && r.defaultPassword() != ""
}

// internalLogin returns the login for the relay's own commands: that of the proxy user or the default user, if it has
// either.
func (r *Relay) internalLogin() (as login, ok bool) {
	if as = defaultLogin(); r.route.ProxyPassword == "" {
		return as, r.hasDefaultLogin()
	}
	as.User, as.Password = string(fleet.ForProxy), r.route.ProxyPassword
	return as, true
}

// switchLogin changes a link from one login to another.
func (l *link) switchLogin(from, to login) {
	l.key.login = to // so that sendRequired knows whose password was refused
	switch {
	case from.sameUser(to):
	case to.User == "" && !from.In:
		l.sendRequired(resp.Command("AUTH", l.relay.defaultPassword()))
	case to.User == "":
		l.sendRequired(resp.Command("AUTH", "default", l.relay.defaultPassword()))
	default:
		l.sendRequired(resp.Command("AUTH", to.User, to.Password))
	}
	if from.Protocol != to.Protocol {
		l.sendRequired(resp.Command("HELLO", strconv.Itoa(int(to.Protocol))))
	}
	if from.DB != to.DB {
		l.sendRequired(resp.Command("SELECT", strconv.Itoa(to.DB)))
	}
}

// logIn is switchLogin for a new link. A named user may lack permission for SELECT or READONLY, so the internal login
// runs them. The user's password is also sent first, so that a wrong one gets an error reply (hazard E6).
func (l *link) logIn(as login) {
	now, replica := login{Protocol: resp.V2}, l.key.reads && l.relay.Cluster
	step := func(to login) { l.switchLogin(now, to); now = to }
	if internal, ok := l.relay.internalLogin(); ok && as.User != "" && (as.DB != 0 || replica) {
		step(login{In: true, User: as.User, Password: as.Password, Protocol: resp.V2})
		internal.DB = as.DB
		step(internal)
	} else {
		step(as)
	}
	if replica {
		l.sendRequired(resp.Command("READONLY"))
	}
	step(as)
}

// setLogin changes the login of the session and its dedicated links.
func (s *session) setLogin(as login) {
	if !s.Login.sameUser(as) {
		s.MayTransact, s.NoDiscard = false, false
		s.closeLinks()
	}
	if as.User != s.Login.User && s.Scripts.Hashes != nil { // its scripts are in the other user's cache
		s.Scripts = sentScripts{Incomplete: true, Doubtful: s.Scripts.Doubtful || s.relay.Cluster}
	}
	s.Login = as
	for _, l := range slices.Clone(s.links) {
		if l.ready {
			l.switchLogin(l.key.login, as)
		} else {
			l.close()
		}
	}
}

// logOut closes the sessions whose credentials no longer work, so that their clients log in again.
func (r *Relay) logOut(as login) {
	for _, s := range r.allSessions() {
		if s.Login.sameUser(as) {
			s.close()
		}
	}
}

// checkPassword validates every password against a server, so the proxy needs no copy.
func (s *session) checkPassword(raw []byte, user, password string, then func() []byte) {
	if max(len(user), len(password)) > resp.MaxLengthBeforeAuth { // the server would close the link
		s.refuse("WRONGPASS invalid username-password pair or user is disabled.")
		return
	}
	s.forward(raw, anySlot, checksPassword|repeatable|exclusive).finish = func(reply []byte) []byte {
		if resp.Failed(reply) {
			return reply
		}
		as := s.Login
		as.In = true
		as.User = user
		as.Password = password
		if user == "default" {
			as.User, as.Password, s.relay.auth.lastAccepted = "", "", password
			s.relay.Watcher.AddPassword(password)
		}
		as.Password = s.relay.currentPassword(as)
		s.setLogin(as)
		return then()
	}
}

func (s *session) handleAuth(c call) bool {
	switch ok := func() []byte { return []byte(resp.OK) }; len(c.args) {
	case 1:
		return s.wrongArity(c)
	case 2:
		s.checkPassword(c.raw, "default", string(c.args[1]), ok)
	case 3:
		s.checkPassword(c.raw, string(c.args[1]), string(c.args[2]), ok)
	default:
		return s.refuse("ERR syntax error")
	}
	return true
}

// helloArgs holds the arguments of HELLO.
type helloArgs struct {
	protocol resp.Version
	auth     []string
	name     *string
}

// parseHello parses HELLO. errText is the error that Redis would return.
func parseHello(c call, protocol resp.Version) (g helloArgs, errText string) {
	g.protocol = protocol
	if len(c.args) == 1 {
		return g, ""
	}
	version, err := strconv.Atoi(string(c.args[1]))
	g.protocol = resp.Version(version)
	if err != nil {
		return g, "ERR Protocol version is not an integer or out of range"
	} else if g.protocol != resp.V2 && g.protocol != resp.V3 {
		return g, "NOPROTO unsupported protocol version"
	}
	for rest := c.args[2:]; len(rest) > 0; {
		switch option := string(rest[0]); {
		case strings.EqualFold(option, "auth") && len(rest) > 2:
			g.auth, rest = []string{"AUTH", string(rest[1]), string(rest[2])}, rest[3:]
		case strings.EqualFold(option, "setname") && len(rest) > 1:
			g.name = new(string(rest[1]))
			rest = rest[2:]
			if !validName(*g.name) {
				return g, badName
			}
		default:
			return g, "ERR Syntax error in HELLO option '" + option + "'"
		}
	}
	return g, ""
}

func (s *session) handleHello(c call) bool {
	g, errText := parseHello(c, s.Login.Protocol)
	apply := func() []byte {
		as := s.Login
		as.Protocol = g.protocol
		if g.name != nil {
			s.setName(*g.name)
		}
		if as.Protocol == resp.V2 {
			s.Endpoint = "" // a push would break a RESP2 client
		}
		s.setLogin(as)
		command := resp.Command("HELLO", strconv.Itoa(int(g.protocol)))
		s.forward(command, anySlot, shared|repeatable|exclusive|greets).finish = withoutID
		return nil
	}
	switch {
	case errText != "":
		return s.refuse(errText)
	case g.auth != nil:
		s.checkPassword(resp.Command(g.auth...), g.auth[1], g.auth[2], apply)
	case s.Login.In:
		apply()
	default:
		return s.refuse("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> " +
			"option can be used to authenticate the client and select the RESP protocol version at the same time")
	}
	return true
}

// helloID precedes the client ID in the reply to HELLO.
const helloID = "$2\r\nid\r\n:"

// withoutID zeroes the client ID in a HELLO reply, because the link may be shared.
func withoutID(reply []byte) []byte {
	before, rest, found := bytes.Cut(reply, []byte(helloID))
	if !found {
		return reply
	}
	return slices.Concat(before, []byte(helloID+"0"), bytes.TrimLeft(rest, "0123456789"))
}

func (s *session) handleReset(c call) bool {
	if len(c.args) != 1 {
		return s.wrongArity(c)
	}
	s.validateQueued()
	if s.deliver(); s.queue.head != nil {
		return false
	}
	s.clientState = clientState{Reads: s.Reads, Outside: s.Outside, Balanced: s.Balanced, Home: s.Home, Spoke: true,
		Login: login{Protocol: resp.V2}, Library: s.Library, LibVersion: s.LibVersion,
		Lineage: s.Lineage, Touched: s.Touched, Scripts: s.Scripts}
	s.subs, s.muteReply = subscriptionSet{}, false
	s.closeLinks()
	s.replyLocally([]byte("+RESET\r\n"))
	return true
}
