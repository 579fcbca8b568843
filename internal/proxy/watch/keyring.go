package watch

import (
	"slices"
	"sync"
)

// keyring has the passwords of the default user that a server has taken, the likeliest first. It is for any goroutine.
type keyring struct {
	mu        sync.Mutex
	passwords []string
	// own are those of the proxies' own user, which count while it has no other.
	own []string
	// renewed counts how often connections were to log in anew.
	renewed int
}

// A rotation has two passwords.
const mostPasswords = 3

// add tells whether it is a new one. first: it is the group's newest, and connections are to use it.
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

// all gives a list that nobody changes.
func (k *keyring) all() (passwords []string, renewed int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.passwords) == 0 {
		return k.own, k.renewed
	}
	return k.passwords, k.renewed
}

// setOwn tells whether they are others than before.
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

// fallBack forgets the default user's where it has its own, unless one has come since these were refused.
func (k *keyring) fallBack(refused []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.own) > 0 && slices.Equal(k.passwords, refused) {
		k.passwords = nil
	}
}
