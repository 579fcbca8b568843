package relay

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
)

// subscription is a channel or pattern. The relay generates the confirmations, since a client's
// subscriptions can span links.
type subscription struct {
	Kind channelKind
	Name string
}

type channelKind uint8

const (
	channel channelKind = iota
	pattern
	shardChannel
)

func kindOf(name string) channelKind {
	switch strings.TrimSuffix(strings.TrimSuffix(name, "subscribe"), "un") {
	case "p":
		return pattern
	case "s":
		return shardChannel
	}
	return channel
}

func (k channelKind) command() string { return [...]string{"subscribe", "psubscribe", "ssubscribe"}[k] }

func (sub subscription) slot() int {
	if sub.Kind == shardChannel {
		return fleet.SlotOf(sub.Name)
	}
	return anySlot
}

// eventPrefix starts the channels of keyspace events.
const eventPrefix = "__key"

// namesKeyEvents reports whether a subscription asks for keyspace events by name.
func (sub subscription) namesKeyEvents() bool {
	return strings.HasPrefix(sub.Name, eventPrefix) || sub.Kind == pattern && strings.Contains(sub.Name, eventPrefix)
}

// matchesKeyEvents reports whether a pattern has a wildcard early enough to match keyspace events.
func (sub subscription) matchesKeyEvents() bool {
	at := strings.IndexAny(sub.Name, `*?[\`)
	return sub.Kind == pattern && at >= 0 && strings.HasPrefix(eventPrefix, sub.Name[:at])
}

// subscriptionSet holds a session's subscriptions.
type subscriptionSet struct {
	// links maps each subscription to the link that carries it, or to nil while it has none.
	links map[subscription]*link
	// count is indexed by channelKind.
	count [3]int
	// droppedBy is the server on which a link with subscriptions failed outside a switchover, until they are restored.
	droppedBy *server
}

// add records a subscription on l, which may be nil.
func (ss *subscriptionSet) add(sub subscription, l *link) {
	if ss.links == nil {
		ss.links = map[subscription]*link{}
	}
	ss.links[sub] = l
	ss.count[sub.Kind]++
	if l != nil {
		l.Subscriptions++
	}
}

func (ss *subscriptionSet) sorted() []subscription {
	return slices.SortedFunc(maps.Keys(ss.links), func(a, b subscription) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
	})
}

// subscribedInRESP2 reports whether the session is subscribed in RESP2, where replies and messages look alike.
func (s *session) subscribedInRESP2() bool {
	return len(s.subs.links) > 0 && s.Login.Protocol == resp.V2
}

func (s *session) handleWhileSubscribed(c call) bool {
	switch {
	case c.name != "ping":
		return s.refuse("ERR Can't execute '" + c.name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	case len(c.args) > 2:
		return s.wrongArity(c)
	}
	s.replyLocally(resp.Command([]byte("pong"), slices.Concat(c.args[1:]...)))
	return true
}

// appendConfirmation appends a subscribe or unsubscribe reply with the current count.
func (s *session) appendConfirmation(b []byte, command string, sub subscription) []byte {
	n := s.subs.count[channel] + s.subs.count[pattern]
	if sub.Kind == shardChannel {
		n = s.subs.count[shardChannel]
	}
	return resp.AppendHead(resp.AppendBulk(resp.AppendBulk(s.Login.Protocol.Push(b, 3), command), sub.Name), ':', n)
}

func (s *session) handleSubscribe(c call) bool {
	if len(c.args) < 2 {
		return s.wrongArity(c)
	}
	var asked []subscription
	words, seen := []string{c.name}, map[subscription]bool{}
	for _, name := range c.args[1:] {
		sub := subscription{kindOf(c.name), string(name)}
		if s.relay.Cluster && sub.namesKeyEvents() {
			return s.refuse("ERR redfleet proxy: in a cluster, each master publishes events only for its own keys; subscribe directly on each master")
		}
		if _, has := s.subs.links[sub]; !has && !seen[sub] {
			words, seen[sub] = append(words, sub.Name), true
		}
		asked = append(asked, sub)
	}
	var r *request
	if len(words) == 1 {
		r = s.replyLocally(nil)
	} else {
		r = s.forward(resp.Command(words...), subscription{kindOf(c.name), words[1]}.slot(),
			dedicated|exclusive|repeatable|listens|subscribes)
		r.replies.expected, r.replies.last = len(words)-1, len(words)-1
	}
	r.finish = func(reply []byte) (confirmed []byte) {
		if resp.Failed(reply) {
			return reply
		}
		for _, sub := range asked {
			if _, has := s.subs.links[sub]; !has {
				s.subs.add(sub, r.link)
				s.relay.noteSubscribed(sub)
			}
			confirmed = s.appendConfirmation(confirmed, c.name, sub)
		}
		return confirmed
	}
	r.flags &^= muted // as with Redis
	return true
}

func (s *session) handleUnsubscribe(c call) bool {
	var leaving []subscription
	for _, name := range c.args[1:] {
		leaving = append(leaving, subscription{kindOf(c.name), string(name)})
	}
	if len(leaving) == 0 {
		leaving = slices.DeleteFunc(s.subs.sorted(), func(sub subscription) bool { return sub.Kind != kindOf(c.name) })
	}
	var confirmed []byte
	for _, sub := range leaving {
		if l, has := s.subs.links[sub]; has {
			delete(s.subs.links, sub)
			s.subs.count[sub.Kind]--
			s.unsubscribeOnServer(c.name, sub, l)
		}
		confirmed = s.appendConfirmation(confirmed, c.name, sub)
	}
	if len(leaving) == 0 {
		none := s.appendConfirmation(nil, c.name, subscription{Kind: kindOf(c.name)})
		confirmed = []byte(strings.Replace(string(none), "$0\r\n\r\n", string(s.Login.Protocol.Null('$')), 1))
	}
	s.replyLocally(confirmed).flags = exclusive
	return true
}

// unsubscribeOnServer unsubscribes on the server. Messages are delivered until it confirms.
func (s *session) unsubscribeOnServer(command string, sub subscription, l *link) {
	if l == nil {
		return
	}
	r := s.forward(resp.Command(command, sub.Name), anySlot, pinned|subscribes|muted)
	r.link, r.finish = l, func(reply []byte) []byte {
		if l.Subscriptions--; resp.Failed(reply) && !slotMoved(reply) {
			l.close()
		}
		return nil
	}
}

// slotMoved reports whether a server refused a sharded channel because another master has its slot.
func slotMoved(reply []byte) bool { return strings.HasPrefix(resp.Text(reply), "MOVED ") }

// resubscribe restores a subscription on a link without telling the client.
func (s *session) resubscribe(sub subscription, l *link) {
	s.subs.links[sub] = l
	l.Subscriptions++
	r := l.sendInternal(resp.Command(sub.Kind.command(), sub.Name))
	r.flags, r.finish = subscribes, func(reply []byte) []byte {
		switch text := resp.Text(reply); {
		case !resp.Failed(reply):
			s.relay.noteSubscribed(sub)
		case strings.HasPrefix(text, "NOPERM"): // Redis disconnects a client that loses access to a channel
			s.close()
		case slotMoved(reply): // the link's other subscriptions must not miss a message
			s.detach(sub, l)
			s.wait.retryAt = s.relay.now.Add(retryInterval)
			s.followRedirect(&request{}, false, strings.TrimPrefix(text, "MOVED "))
		default:
			l.server.retryAt = s.relay.now.Add(retryInterval)
			l.fail(errors.New(text))
		}
		return nil
	}
}

// detach records that a link no longer carries a subscription, so that restore finds another link for it.
func (s *session) detach(sub subscription, l *link) {
	if s.subs.links[sub] == l {
		s.subs.links[sub] = nil
		l.Subscriptions--
		s.scheduleRestore(true)
	}
}

// answersHead reports whether a frame answers the link's oldest request. A server also sends an unsolicited
// sunsubscribe when a slot changes its master.
func (l *link) answersHead(frame []byte) bool {
	if l.head == nil || !l.head.is(subscribes) {
		return false
	}
	if resp.First(frame) != "sunsubscribe" {
		return true
	}
	args := resp.Args(nil, l.head.raw, 2)
	return keyword(args[0]) == "sunsubscribe" && string(args[1]) == itemText(frame, 1)
}

// itemText returns the text of one item of an array or push.
func itemText(frame []byte, i int) string {
	if items := resp.Items(frame); i < len(items) {
		return resp.Text(items[i])
	}
	return ""
}

// handlePush handles an unsolicited frame. It returns false for a reply to a request.
func (l *link) handlePush(frame []byte) bool {
	s := l.owner
	switch kind := frame[0]; {
	case kind == '+' && l.Monitors && '0' <= frame[1] && frame[1] <= '9':
	case kind != '>' && (kind != '*' || l.Subscriptions == 0 || l.key.login.Protocol == resp.V3):
		return false
	case kind == '*' && resp.First(frame) == "server": // the reply to HELLO 2
		return false
	case s.subs.count[pattern] > 0 && resp.First(frame) == "pmessage":
		name := itemText(frame, 2)
		if redis.OwnChannel(name) {
			return true
		}
		l.relay.keyEvents = l.relay.keyEvents || strings.HasPrefix(name, eventPrefix)
	case !strings.HasSuffix(resp.First(frame), "subscribe"):
	case l.answersHead(frame):
		return false
	default: // in a cluster the channel's slot has moved
		l.relay.needsRefresh = true
		s.detach(subscription{shardChannel, itemText(frame, 1)}, l)
		return true
	}
	s.pushAfter(frame, func(r *request) bool { return r.link == l && r.state == answered })
	return true
}

func (s *session) handleMonitor(c call) bool {
	if len(c.args) != 1 {
		return s.wrongArity(c)
	}
	r := s.forward(c.raw, anySlot, dedicated|exclusive|repeatable)
	r.finish = func(reply []byte) []byte {
		if !resp.Failed(reply) {
			s.Monitors, r.link.Monitors = true, true
			s.scheduleRestore(s.relay.Cluster) // to monitor the other shards too
		}
		return reply
	}
	return true
}
