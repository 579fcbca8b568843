package discovery

import (
	"slices"
	"sync"
)

// keyring holds the default user's accepted passwords, most likely first. It is safe for concurrent
// use.
type keyring struct {
	mu        sync.Mutex
	passwords []string
	// own holds the proxy user's passwords, used while passwords is empty.
	own []string
	// renewed is incremented to make connections log in again.
	renewed int
}

// A rotation has two passwords.
const mostPasswords = 3

// add stores a password and reports whether the keyring changed. If first is set, connections
// switch to it.
func (k *keyring) add(password string, first bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := slices.Index(k.passwords, password)
	if password == "" || at == 0 || at > 0 && !first {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(k.passwords), func(p string) bool { return p == password })
	place := min(1, len(others))
	if first {
		place, k.renewed = 0, k.renewed+1
	}
	k.passwords = slices.Insert(others, place, password)
	k.passwords = k.passwords[:min(len(k.passwords), mostPasswords)]
	return true
}

func (k *keyring) renew() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.renewed++
}

// all returns the passwords to try. The slice is immutable.
func (k *keyring) all() (passwords []string, renewed int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.passwords) == 0 {
		return k.own, k.renewed
	}
	return k.passwords, k.renewed
}

// setOwn replaces own and reports whether it changed.
func (k *keyring) setOwn(own []string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if slices.Equal(own, k.own) {
		return false
	}
	if k.own = own; len(k.passwords) == 0 {
		k.renewed++
	}
	return true
}

// fallBack switches to the proxy user's passwords, if any, unless a password was added since the
// refusal.
func (k *keyring) fallBack(refused []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.own) > 0 && slices.Equal(k.passwords, refused) {
		k.passwords = nil
	}
}
