package consul

import "github.com/hashicorp/consul/api"

// Op is one step of a transaction: a write or a condition.
type Op struct{ kv api.KVTxnOp }

// Set writes key unconditionally, keeping any lock.
func Set(key string, val []byte) Op {
	return Op{api.KVTxnOp{Verb: api.KVSet, Key: key, Value: val}}
}

// Create writes key and fails when it exists (hazard K7).
func Create(key string, val []byte) Op { return CAS(key, val, 0) }

// CAS writes key and fails when its index is not the given one.
func CAS(key string, val []byte, index uint64) Op {
	return Op{api.KVTxnOp{Verb: api.KVCAS, Key: key, Value: val, Index: index}}
}

// Delete removes key if it exists.
func Delete(key string) Op { return Op{api.KVTxnOp{Verb: api.KVDelete, Key: key}} }

// DeleteCAS removes key if it exists, and fails if its index differs.
func DeleteCAS(key string, index uint64) Op {
	return Op{api.KVTxnOp{Verb: api.KVDeleteCAS, Key: key, Index: index}}
}

// CheckSession fails unless session holds the lock on key. It fences the other writes in its
// transaction (hazard K3, promise fenced-leader).
func CheckSession(key, session string) Op {
	return Op{api.KVTxnOp{Verb: api.KVCheckSession, Key: key, Session: session}}
}

// CheckIndex fails unless key exists with exactly this index.
func CheckIndex(key string, index uint64) Op {
	return Op{api.KVTxnOp{Verb: api.KVCheckIndex, Key: key, Index: index}}
}

// CheckMissing fails when key exists.
func CheckMissing(key string) Op { return Op{api.KVTxnOp{Verb: api.KVCheckNotExists, Key: key}} }

// Lock writes key and locks it for the session; it fails when another session
// holds it, when the session has ended, and while a lock-delay runs.
func Lock(key string, val []byte, session string) Op {
	return Op{api.KVTxnOp{Verb: api.KVLock, Key: key, Value: val, Session: session}}
}

// Key returns the step's key.
func (o Op) Key() string { return o.kv.Key }

// Changes reports whether o is more than a check.
func (o Op) Changes() bool {
	return o.kv.Verb != api.KVCheckIndex && o.kv.Verb != api.KVCheckNotExists && !o.isFence()
}

// String returns the operation and key, never the value.
func (o Op) String() string { return string(o.kv.Verb) + " " + o.kv.Key }

// leavesEntry reports whether Consul returns an entry for o.
func (o Op) leavesEntry() bool {
	switch o.kv.Verb {
	case api.KVDelete, api.KVDeleteCAS, api.KVCheckNotExists:
		return false
	}
	return true
}

func (o Op) isFence() bool { return o.kv.Verb == api.KVCheckSession }
