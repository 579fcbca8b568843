package redismodel

import "time"

// Socket is what a connection from DialContext can do besides, for a client that polls.
type Socket interface {
	// Notify names whom to tell when bytes or the end have come. It must not call the World.
	Notify(func())
	// Readable: a Read would not wait. ended: the other side sends no more.
	Readable() (readable, ended bool)
	// Undelivered: the other host has not acknowledged all that was written.
	Undelivered() bool
	// Abort is Close that drops what waits for a path.
	Abort()
}

// Tapped is also implemented by a connection from DialContext.
type Tapped interface {
	// Tap has the plaintext of each successful Write passed to a function. Call it before the first Write.
	Tap(func(plaintext []byte))
}

// Tap is Tapped's.
func (f *front) Tap(tap func([]byte)) { f.tap = tap }

// Notify is Socket's.
func (f *front) Notify(tell func()) {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	f.tell = tell
}

// Readable is Socket's.
func (f *front) Readable() (readable, ended bool) {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	return len(f.in) > 0 || f.c.gone, f.c.gone
}

// Undelivered is Socket's.
func (f *front) Undelivered() bool {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	return len(f.c.out) > 0 || f.c.last.After(time.Now()) || f.unheard && f.deaf()
}

// deaf: no acknowledgement would come back now.
func (f *front) deaf() bool { return f.c.w.path(f.c.to.Host, f.c.host).cut }

// Abort is Socket's.
func (f *front) Abort() {
	f.c.w.mu.Lock()
	f.c.out = nil
	f.c.w.mu.Unlock()
	_ = f.Close()
}
