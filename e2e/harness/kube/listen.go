package kube

import (
	"context"
	"net"
	"runtime"
)

// Listen listens on a free port of the node n1, so that a test can offer pods a service.
func (c *Cluster) Listen(ctx context.Context) (listener net.Listener, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, as in Dialer
		if err = c.enterNetwork("n1"); err == nil {
			listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "198.51.100.11:0")
		}
	}()
	<-done
	return listener, err
}
