package redismodel

import (
	"encoding/binary"
	"errors"
)

// The subset of RDB version 10 that the model uses.
const (
	rdbMagic    = "REDIS0010"
	rdbAux      = 0xFA
	rdbSelectDB = 0xFE
	rdbString   = 0
	rdbEOF      = 0xFF
)

// rdbFile encodes string keys as an RDB file that redis-server can load. The zero checksum disables
// verification.
func rdbFile(data map[string]string, aux ...string) []byte {
	b := []byte(rdbMagic)
	for i := 0; i+1 < len(aux); i += 2 {
		b = append(b, rdbAux)
		b = rdbText(rdbText(b, aux[i]), aux[i+1])
	}
	if len(data) > 0 {
		b = append(b, rdbSelectDB, 0)
	}
	for _, key := range sortedKeys(data) {
		b = append(b, rdbString)
		b = rdbText(rdbText(b, key), data[key])
	}
	b = append(b, rdbEOF)
	return append(b, make([]byte, 8)...)
}

// rdbText appends a string with the 32-bit length encoding, which is always valid.
func rdbText(b []byte, s string) []byte {
	b = append(b, 0x80)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
	return append(b, s...)
}

var errBadRDB = errors.New("bad RDB file")

// readRDB decodes an RDB file. It supports only the output of rdbFile.
func readRDB(b []byte) (map[string]string, error) {
	r := &rdbReader{b: b}
	if string(r.take(len(rdbMagic))) != rdbMagic {
		return nil, errBadRDB
	}
	data := map[string]string{}
	for {
		op := r.take(1)
		if r.bad {
			return nil, errBadRDB
		}
		switch op[0] {
		case rdbAux:
			r.text()
			r.text()
		case rdbSelectDB:
			r.take(1)
		case rdbString:
			key := r.text()
			data[key] = r.text()
		case rdbEOF:
			return data, nil
		default:
			return nil, errBadRDB
		}
	}
}

type rdbReader struct {
	b   []byte
	bad bool
}

func (r *rdbReader) take(n int) []byte {
	if len(r.b) < n {
		r.bad, r.b = true, nil
		return make([]byte, n)
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func (r *rdbReader) text() string {
	head := r.take(5)
	return string(r.take(int(binary.BigEndian.Uint32(head[1:]))))
}
