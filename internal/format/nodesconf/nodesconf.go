// Package nodesconf parses and writes the format shared by nodes.conf and CLUSTER NODES. It
// performs no I/O.
package nodesconf

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// File is the file name in an instance's directory.
const File = "nodes.conf"

// Node is one cluster node in a View.
type Node struct {
	ID   string
	Addr fleet.Addr
	// Follows is a replica's master ID, or empty if not yet known.
	Replica bool
	Follows string
	// Failing is set after the node timeout (PFAIL or FAIL), and Failed once most masters agree
	// (FAIL).
	Failing, Failed bool
	// Handshake means that ID is still provisional. NoAddr means that a different node answers at
	// its address.
	Handshake, NoAddr bool
	// NoFailover is set for a replica that stays out of elections.
	NoFailover bool
	// Reached is true if the bus link is connected and the node has replied.
	Reached bool
	// Answered is set if the node has ever answered on the bus, whether or not it is still connected.
	Answered bool
	Epoch    uint64
	Slots    fleet.Slots
}

// View is one instance's view of the cluster.
type View struct {
	// Myself is the instance's node ID.
	Myself string
	Nodes  []Node
	// Migrating and Importing map open slots to the peer's ID.
	Migrating, Importing map[int]string
	// CurrentEpoch and LastVote are in files only.
	CurrentEpoch, LastVote uint64
	// TLS makes Format write each node's port as its TLS port too.
	TLS bool
}

// Node returns the node with the given ID.
func (v View) Node(id string) (Node, bool) {
	if i := slices.IndexFunc(v.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return v.Nodes[i], true
	}
	return Node{}, false
}

// Self returns the instance's own entry.
func (v View) Self() Node {
	n, _ := v.Node(v.Myself)
	return n
}

// Open returns the migrating and importing slots.
func (v View) Open() fleet.Slots {
	return fleet.SlotsOf(slices.AppendSeq(slices.Collect(maps.Keys(v.Migrating)), maps.Keys(v.Importing))...)
}

// Map returns a hash of the slot ownership, for comparing views.
func (v View) Map() string {
	var owners []string
	for _, n := range v.Nodes {
		if len(n.Slots) > 0 {
			owners = append(owners, n.ID+" "+n.Slots.String())
		}
	}
	slices.Sort(owners)
	sum := sha256.Sum256([]byte(strings.Join(owners, "\n")))
	return hex.EncodeToString(sum[:6])
}

// ParseFile parses nodes.conf. A file without the final vars line is rejected as truncated.
func ParseFile(text string) (View, error) {
	v, err := Parse(text)
	if err == nil && !strings.Contains(text, "\nvars ") {
		return View{}, errors.New("the file is truncated")
	}
	return v, err
}

// Parse parses the node list of any engine from Redis 7.0 on.
func Parse(text string) (View, error) {
	v, number := View{Migrating: map[int]string{}, Importing: map[int]string{}}, 0
	for line := range strings.Lines(text) {
		number++
		var err error
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case words[0] == "vars":
			err = v.parseVars(words[1:])
		default:
			err = v.parseNode(words)
		}
		if err != nil {
			return View{}, fmt.Errorf("line %d: %w", number, err)
		}
	}
	if v.Myself == "" {
		return View{}, errors.New("no line has the myself flag")
	}
	return v, nil
}

func (v *View) parseVars(words []string) (err error) {
	for pair := range slices.Chunk(words, 2) {
		if len(pair) < 2 {
			return errors.New("a variable has no value")
		}
		switch pair[0] {
		case "currentEpoch":
			v.CurrentEpoch, err = strconv.ParseUint(pair[1], 10, 64)
		case "lastVoteEpoch":
			v.LastVote, err = strconv.ParseUint(pair[1], 10, 64)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Field indexes in a node line.
const (
	atID = iota
	atAddr
	atFlags
	atMaster
	_ // ping-sent
	atPong
	atEpoch
	atLink
	atSlots
)

func (v *View) parseNode(words []string) (err error) {
	if len(words) < atSlots || !ValidID(words[atID]) || words[atMaster] != "-" && !ValidID(words[atMaster]) {
		return errors.New("invalid cluster node entry")
	}
	flags := strings.Split(words[atFlags], ",")
	has := func(flag string) bool { return slices.Contains(flags, flag) }
	n := Node{ID: words[atID], Addr: parseAddress(words[atAddr]), Replica: has("slave"), Follows: strings.TrimPrefix(words[atMaster], "-"),
		Failing: has("fail?") || has("fail"), Failed: has("fail"), Handshake: has("handshake"), NoAddr: has("noaddr"),
		Reached: has("myself") || words[atLink] == "connected" && words[atPong] != "0", Answered: words[atPong] != "0",
		NoFailover: has("nofailover")}
	if _, twice := v.Node(n.ID); twice || has("myself") && v.Myself != "" {
		return errors.New("duplicate cluster node entry")
	}
	if has("myself") {
		v.Myself = n.ID
	}
	if n.Epoch, err = strconv.ParseUint(words[atEpoch], 10, 64); err != nil {
		return err
	}
	var ranges []string
	for _, word := range words[atSlots:] {
		if !strings.HasPrefix(word, "[") {
			ranges = append(ranges, word)
		} else if err := v.parseOpenSlot(word); err != nil {
			return err
		}
	}
	n.Slots, err = fleet.ParseSlots(strings.Join(ranges, ","))
	v.Nodes = append(v.Nodes, n)
	return err
}

// parseOpenSlot reads [77->-id] and [77-<-id].
func (v *View) parseOpenSlot(word string) error {
	for mark, open := range map[string]map[int]string{"->-": v.Migrating, "-<-": v.Importing} {
		text, id, _ := strings.Cut(strings.Trim(word, "[]"), mark)
		if slot, err := strconv.Atoi(text); err == nil && ValidID(id) && slot >= 0 && slot < fleet.SlotCount {
			open[slot] = id
			return nil
		}
	}
	return errors.New("invalid open slot entry")
}

// parseAddress parses 10.0.0.1:6379@16379,name,more. IPv6 addresses have no brackets.
//
// Redis 7.2 and newer show a TLS client port 0 for a peer that announces no TLS port, as Redis 7.0
// does while its bus is plaintext. The peer's port then follows from its bus port.
func parseAddress(word string) fleet.Addr {
	word, _, _ = strings.Cut(word, ",")
	word, bus, _ := strings.Cut(word, "@")
	colon := strings.LastIndexByte(word, ':')
	port, err := strconv.Atoi(word[colon+1:])
	if colon < 0 || err != nil {
		return fleet.Addr{}
	}
	if port == 0 {
		busPort, _ := strconv.Atoi(bus) // 0 for a node without an address
		port = max(0, busPort-fleet.BusOffset)
	}
	return fleet.Addr{Host: fleet.Host(word[:colon]), Port: port}
}

// ValidID reports whether id is a well-formed node ID.
func ValidID(id string) bool {
	return len(id) == 40 && strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyz") == ""
}

// Format returns the view as a nodes.conf file. shardID returns the shard ID shared by a master and
// its replicas, which Redis 7.2 and later require. It must be nil for older engines, which would
// read the ID as a host name.
func (v View) Format(shardID func(master string) string) string {
	var b strings.Builder
	for _, n := range v.Nodes {
		flags, follows, master := "master", "-", n.ID
		if n.Replica {
			flags, follows, master = "slave", cmp.Or(n.Follows, "-"), cmp.Or(n.Follows, n.ID)
		}
		more, tlsPort := "", 0
		if v.TLS {
			tlsPort = n.Addr.Port
		}
		if shardID != nil {
			more = fmt.Sprintf(",,tls-port=%d,shard-id=%s", tlsPort, shardID(master))
		}
		words := strings.FieldsFunc(n.Slots.String(), func(r rune) bool { return r == ',' })
		if n.ID == v.Myself {
			flags, words = "myself,"+flags, slices.Concat(words, formatOpenSlots(v.Migrating, "->-"), formatOpenSlots(v.Importing, "-<-"))
		}
		line := fmt.Sprintf("%s %s:%d@%d%s %s %s 0 0 %d connected", n.ID, n.Addr.Host, n.Addr.Port, n.Addr.Port+fleet.BusOffset, more, flags, follows, n.Epoch)
		b.WriteString(strings.Join(append([]string{line}, words...), " ") + "\n")
	}
	fmt.Fprintf(&b, "vars currentEpoch %d lastVoteEpoch %d\n", v.CurrentEpoch, v.LastVote)
	return b.String()
}

func formatOpenSlots(open map[int]string, mark string) (words []string) {
	for _, slot := range slices.Sorted(maps.Keys(open)) {
		words = append(words, fmt.Sprintf("[%d%s%s]", slot, mark, open[slot]))
	}
	return words
}

// Report compares the view with the expected layout.
func (v View) Report(l *fleet.Layout) fleet.ClusterReport {
	self := v.Self()
	r := fleet.ClusterReport{ID: self.ID, Epoch: self.Epoch, Follows: self.Follows, Slots: self.Slots, Open: v.Open(), Map: v.Map()}
	for _, member := range l.Members() {
		n, known := v.Node(member.ID)
		switch {
		case !known:
			r.Missing = append(r.Missing, member.ID)
		case n.Failing:
			r.Failing = append(r.Failing, member.ID)
		case !n.Reached || n.NoAddr:
			r.Unreached = append(r.Unreached, member.ID)
		default:
			continue
		}
		if len(n.Slots) > 0 {
			r.LostMasters = append(r.LostMasters, member.ID)
		}
	}
	for _, n := range v.Nodes {
		if _, _, isMember := l.Member(n.ID); !isMember && !n.Handshake && n.ID != self.ID {
			r.Strangers = append(r.Strangers, n.ID)
		}
	}
	slices.Sort(r.Strangers)
	return r
}
