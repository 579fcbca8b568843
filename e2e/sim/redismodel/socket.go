package redismodel

import "time"

// Socket is implemented by connections from DialContext, for clients that poll.
type Socket interface {
	// Notify sets a callback for incoming data or EOF. The callback must not call the World.
	Notify(func())
	// Readable reports whether Read would return immediately, and whether the peer has stopped
	// sending.
	Readable() (readable, ended bool)
	// Undelivered reports whether any written data is unacknowledged.
	Undelivered() bool
	// Abort closes the connection and discards data held up by a partition.
	Abort()
}

// Tapped is also implemented by a connection from DialContext.
type Tapped interface {
	// Tap passes the plaintext of each successful Write to a function. Call it before the first
	// Write.
	Tap(func(plaintext []byte))
}

// Tap implements Tapped.
func (f *front) Tap(tap func([]byte)) { f.tap = tap }

// Notify implements Socket.
func (f *front) Notify(report func()) {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	f.onChange = report
}

// Readable implements Socket.
func (f *front) Readable() (readable, ended bool) {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	return len(f.in) > 0 || f.c.gone, f.c.gone
}

// Undelivered implements Socket.
func (f *front) Undelivered() bool {
	f.c.w.mu.Lock()
	defer f.c.w.mu.Unlock()
	return len(f.c.out) > 0 || f.c.last.After(time.Now()) || f.unreported && f.returnPathCut()
}

// returnPathCut reports whether the return path is partitioned.
func (f *front) returnPathCut() bool { return f.c.w.path(f.c.to.Host, f.c.host).cut }

// Abort implements Socket.
func (f *front) Abort() {
	f.c.w.mu.Lock()
	f.c.out = nil
	f.c.w.mu.Unlock()
	_ = f.Close()
}

// Acknowledger is also implemented by a connection from DialContext. It replaces TCP_INFO.
type Acknowledger interface {
	// Acknowledging reports whether the peer's kernel acknowledges segments, as it does for a stopped or blocked process.
	Acknowledging() bool
}

// Acknowledging implements Acknowledger.
func (f *front) Acknowledging() bool {
	c := f.c
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	_, reaches := c.w.passes(c.host, c.to.Host, c.service, 0)
	return reaches && !f.returnPathCut() && !c.gone && !c.peer.gone
}
