package secret

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"
)

// A machine's key is computed from the fleet's and the node's name. So the coordinator knows each one's public half
// without a record, and nobody gets a secret by reporting a key of their choice.

// machineComment and madeFromComment are how a machine's file names its node, and the fleet's key that each of its keys is from.
const machineComment, madeFromComment = "# redfleet machine: ", "# made from: "

// OfMachine is the key of one node, which opens what the fleet's key has sealed Among some nodes with it.
// During a rotation it is two as well.
func (k Key) OfMachine(node string) (Key, error) {
	if k.identity == nil || k.machine != "" {
		return Key{}, errors.New("a machine's key is made from the fleet's key, and this is not that")
	}
	own := Key{fleet: k.fleet, machine: node, madeFrom: k.Recipients()}
	for _, id := range k.all {
		derived, err := derive(id, node)
		if err != nil {
			return Key{}, err
		}
		own.all = append(own.all, derived)
	}
	own.identity = own.all[0]
	return own, nil
}

func derive(from *age.X25519Identity, node string) (*age.X25519Identity, error) {
	scalar, err := hkdf.Key(sha256.New, []byte(from.String()), nil, "redfleet machine "+node, 32)
	if err != nil {
		return nil, fmt.Errorf("make the key of %s: %w", node, err)
	}
	id, err := age.ParseX25519Identity(identityText(scalar))
	if err != nil {
		return nil, fmt.Errorf("make the key of %s: age does not take it", node) // its own text may repeat the key
	}
	return id, nil
}

// Machine is the node whose own key this is; empty for the fleet's.
func (k Key) Machine() string { return k.machine }

// Origins are the public halves of the fleet's keys that it is, or was made from; the older one first.
func (k Key) Origins() []string {
	if k.machine != "" {
		return k.madeFrom[:len(slices.Compact(slices.Sorted(slices.Values(k.madeFrom))))] // a proxy's has them for each group
	}
	return k.Recipients()
}

// Among is the key whose Reseal seals for the keys of these nodes too, and for those of no others.
func (k Key) Among(nodes []string) Key { k.among = slices.Sorted(slices.Values(nodes)); return k }

// recipients are all that Reseal seals for.
func (k Key) recipients() ([]age.Recipient, error) {
	to := []age.Recipient{k.identity.Recipient()}
	for _, node := range k.among {
		id, err := derive(k.identity, node)
		if err != nil {
			return nil, err
		}
		to = append(to, id.Recipient())
	}
	if len(k.among) > 0 {
		to = append(to, k.roll())
	}
	return to, nil
}

// roll stands for the nodes in a file's header, where age passes it over. Else only a try of each key would tell them.
type roll string

const rollType = "redfleet-machines"

func (k Key) roll() roll {
	sum := sha256.Sum256([]byte(strings.Join(k.among, " ")))
	return roll(hex.EncodeToString(sum[:12]))
}

// Wrap is age.Recipient's. It leaves the file's key out.
func (r roll) Wrap([]byte) ([]*age.Stanza, error) {
	return []*age.Stanza{{Type: rollType, Args: []string{string(r)}}}, nil
}

// sealedAmong: the age file is for just those nodes.
func (k Key) sealedAmong(file []byte) bool {
	header, _, _ := bytes.Cut(file, []byte("\n--- "))
	_, rest, found := bytes.Cut(header, []byte("\n-> "+rollType+" "))
	return !found && len(k.among) == 0 || bytes.HasPrefix(rest, []byte(k.roll()+"\n"))
}

// identityText writes 32 bytes in Bech32 (BIP 173), which is the only form in which age takes a key.
func identityText(scalar []byte) string {
	const prefix, letters = "age-secret-key-", "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
	var high, low, data []byte
	for _, c := range []byte(prefix) {
		high, low = append(high, c>>5), append(low, c&31)
	}
	padded := append(slices.Clone(scalar), 0)
	for bit := 0; bit < 8*len(scalar); bit += 5 {
		pair := uint(padded[bit/8])<<8 | uint(padded[bit/8+1])
		data = append(data, byte(pair>>(11-bit%8)&31))
	}
	sum := uint32(1)
	for _, v := range slices.Concat(high, []byte{0}, low, data, make([]byte, 6)) {
		top := sum >> 25
		sum = sum&0x1ffffff<<5 ^ uint32(v)
		for i, g := range []uint32{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3} {
			sum ^= g * (top >> i & 1)
		}
	}
	for shift := 25; shift >= 0; shift -= 5 {
		data = append(data, byte((sum^1)>>shift&31))
	}
	for i, v := range data {
		data[i] = letters[v]
	}
	return strings.ToUpper(prefix + "1" + string(data))
}
