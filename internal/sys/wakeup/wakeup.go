// Package wakeup signals goroutines through channels with a buffer of one, without ever blocking.
package wakeup

// Send signals c. Signals that have not been received yet count as one.
func Send(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Received consumes a pending signal, and reports whether there was one or c is closed.
func Received[T any](c <-chan T) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
