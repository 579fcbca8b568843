package redismodel

import "github.com/redfleet/redfleet/internal/sys/kernel"

// Block keeps the process from handling events until end is called, like a slow command or a stalled disk.
func (p *Process) Block() (end func()) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.blocked++
	return func() {
		p.w.mu.Lock()
		defer p.w.mu.Unlock()
		p.blocked--
		p.resume()
	}
}

// Activity returns what /proc would show. A process that is not stopped counts as working, since an idle one wakes often.
func (p *Process) Activity() kernel.Activity {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	switch {
	case !p.running:
		return kernel.Activity{}
	case p.stopped:
		return kernel.Activity{State: kernel.Stopped, Switches: p.wakeUps}
	}
	return kernel.Activity{State: kernel.Working, Switches: p.wakeUps}
}
