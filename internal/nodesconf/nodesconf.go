// Package nodesconf reads and writes what an instance knows of its cluster. nodes.conf and the reply to
// CLUSTER NODES have the same lines. It is pure.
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

// File is its name in an instance's folder.
const File = "nodes.conf"

// Node is one instance as another knows it.
type Node struct {
	ID   string
	Addr fleet.Addr
	// Follows is a replica's master; a replica may not know that yet.
	Replica bool
	Follows string
	// Failing: it has been silent for the node timeout. Failed: most masters say so.
	Failing, Failed bool
	// Handshake: it is being met, and its id is made up. NoAddr: another one answers at its address.
	Handshake, NoAddr bool
	// Reached: it has answered on the bus, and there is a link to it.
	Reached bool
	// Answered is set if the node has ever answered on the bus, whether or not it is still connected.
	Answered bool
	Epoch    uint64
	Slots    fleet.Slots
}

// View is what one instance knows.
type View struct {
	// Myself is its id.
	Myself string
	Nodes  []Node
	// Migrating and Importing are its open slots, each with the id of the other side.
	Migrating, Importing map[int]string
	// CurrentEpoch and LastVote are in files only.
	CurrentEpoch, LastVote uint64
	// TLS is for Format: each instance has the same port for it as for clear.
	TLS bool
}

// Node finds one by its id.
func (v View) Node(id string) (Node, bool) {
	if i := slices.IndexFunc(v.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return v.Nodes[i], true
	}
	return Node{}, false
}

// Self is the instance whose view it is.
func (v View) Self() Node {
	n, _ := v.Node(v.Myself)
	return n
}

// Open are the slots that it migrates or imports.
func (v View) Open() fleet.Slots {
	return fleet.SlotsOf(slices.AppendSeq(slices.Collect(maps.Keys(v.Migrating)), maps.Keys(v.Importing))...)
}

// Map is the same for two views in which the same instances own the same slots.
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

// ParseFile reads nodes.conf. The engine writes its variables last, so a file without them was cut short.
func ParseFile(text string) (View, error) {
	v, err := Parse(text)
	if err == nil && !strings.Contains(text, "\nvars ") {
		return View{}, errors.New("its end is missing")
	}
	return v, err
}

// Parse reads the lines of any engine from Redis 7.0 on.
func Parse(text string) (View, error) {
	v, number := View{Migrating: map[int]string{}, Importing: map[int]string{}}, 0
	for line := range strings.Lines(text) {
		number++
		var err error
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case words[0] == "vars":
			err = v.takeVars(words[1:])
		default:
			err = v.takeNode(words)
		}
		if err != nil {
			return View{}, fmt.Errorf("line %d: %w", number, err)
		}
	}
	if v.Myself == "" {
		return View{}, errors.New("no line is the instance's own")
	}
	return v, nil
}

func (v *View) takeVars(words []string) (err error) {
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

// The places of a line's words.
const (
	atID = iota
	atAddr
	atFlags
	atMaster
	_ // when the PING was sent that waits
	atPong
	atEpoch
	atLink
	atSlots
)

func (v *View) takeNode(words []string) (err error) {
	if len(words) < atSlots || !ValidID(words[atID]) || words[atMaster] != "-" && !ValidID(words[atMaster]) {
		return errors.New("it is no instance of a cluster")
	}
	flags := strings.Split(words[atFlags], ",")
	has := func(flag string) bool { return slices.Contains(flags, flag) }
	n := Node{ID: words[atID], Addr: address(words[atAddr]), Replica: has("slave"), Follows: strings.TrimPrefix(words[atMaster], "-"),
		Failing: has("fail?") || has("fail"), Failed: has("fail"), Handshake: has("handshake"), NoAddr: has("noaddr"),
		Reached: has("myself") || words[atLink] == "connected" && words[atPong] != "0", Answered: words[atPong] != "0"}
	if _, twice := v.Node(n.ID); twice || has("myself") && v.Myself != "" {
		return errors.New("an instance is there twice")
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
		} else if err := v.takeOpen(word); err != nil {
			return err
		}
	}
	n.Slots, err = fleet.ParseSlots(strings.Join(ranges, ","))
	v.Nodes = append(v.Nodes, n)
	return err
}

// takeOpen reads [77->-id] and [77-<-id].
func (v *View) takeOpen(word string) error {
	for mark, open := range map[string]map[int]string{"->-": v.Migrating, "-<-": v.Importing} {
		text, id, _ := strings.Cut(strings.Trim(word, "[]"), mark)
		if slot, err := strconv.Atoi(text); err == nil && ValidID(id) && slot >= 0 && slot < fleet.SlotCount {
			open[slot] = id
			return nil
		}
	}
	return errors.New("an open slot cannot be read")
}

// address reads 10.0.0.1:6379@16379,name,more. One of IPv6 has no brackets there.
//
// Redis 7.2 and newer show a TLS client port 0 for a peer that announces no TLS port, as Redis 7.0 does while its bus is
// plaintext. The peer's port then follows from its bus port.
func address(word string) fleet.Addr {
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

// ValidID tells whether a text can be the id of an instance.
func ValidID(id string) bool {
	return len(id) == 40 && strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyz") == ""
}

// Format writes a file. Engines from Redis 7.2 on want a shard's id on each line, the same for a master and its
// replicas, and older ones would take it for a host name: shardID gives that of a master, and is nil for these.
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
			flags, words = "myself,"+flags, slices.Concat(words, marks(v.Migrating, "->-"), marks(v.Importing, "-<-"))
		}
		line := fmt.Sprintf("%s %s:%d@%d%s %s %s 0 0 %d connected", n.ID, n.Addr.Host, n.Addr.Port, n.Addr.Port+fleet.BusOffset, more, flags, follows, n.Epoch)
		b.WriteString(strings.Join(append([]string{line}, words...), " ") + "\n")
	}
	fmt.Fprintf(&b, "vars currentEpoch %d lastVoteEpoch %d\n", v.CurrentEpoch, v.LastVote)
	return b.String()
}

func marks(open map[int]string, mark string) (words []string) {
	for _, slot := range slices.Sorted(maps.Keys(open)) {
		words = append(words, fmt.Sprintf("[%d%s%s]", slot, mark, open[slot]))
	}
	return words
}
