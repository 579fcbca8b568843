package keycopy

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"

	"golang.org/x/sys/unix"
)

// keySet remembers a known number of keys in 5 bytes each, as a hash table of 32-bit fingerprints. It mistakes about
// one in 300 million other keys for one of them. Its memory is outside the heap, where the garbage collector would
// let as much again accumulate.
type keySet struct {
	seed  maphash.Seed
	table []byte
}

const fingerprintBytes = 4

func newKeySet(keys int64) (*keySet, error) {
	size := int(keys+keys/4+1) * fingerprintBytes
	table, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	return &keySet{maphash.MakeSeed(), table}, err
}

func (s *keySet) free() { _ = unix.Munmap(s.table) }

// find returns the entry that has the key's fingerprint, or the empty entry that would get it.
func (s *keySet) find(k Key) (entry []byte, fingerprint uint32) {
	hash := maphash.Comparable(s.seed, k)
	first, _ := bits.Mul64(hash, uint64(len(s.table)/fingerprintBytes))
	fingerprint = max(uint32(hash), 1)
	for entry = s.table[first*fingerprintBytes:]; ; entry = entry[fingerprintBytes:] {
		if len(entry) == 0 {
			entry = s.table
		}
		if found := binary.LittleEndian.Uint32(entry); found == 0 || found == fingerprint {
			return entry, fingerprint
		}
	}
}

func (s *keySet) add(k Key) { binary.LittleEndian.PutUint32(s.find(k)) }

func (s *keySet) has(k Key) bool {
	entry, fingerprint := s.find(k)
	return binary.LittleEndian.Uint32(entry) == fingerprint
}
