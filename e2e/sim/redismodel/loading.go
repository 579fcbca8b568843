package redismodel

import (
	"fmt"
	"time"
)

// progress describes a load of the dataset. The model has all keys from its beginning, but INFO shows them gradually.
type progress struct {
	began time.Time
	takes time.Duration
	bytes int
}

func (s *server) loading() bool { return s.progress != nil }

// beginLoading has the server reply LOADING for as long as its dataset takes to load, and then calls done.
func (s *server) beginLoading(done func()) {
	takes := s.timeFor(s.p.w.opt.LoadTime, "key-load-delay")
	if takes == 0 || len(s.data) == 0 {
		done()
		return
	}
	s.progress = &progress{began: time.Now(), takes: takes, bytes: len(rdbFile(s.data))}
	s.p.after(takes, func() {
		s.progress = nil
		done()
		s.resumeStream()
	})
}

// loaded returns the part of total that has been loaded.
func (p *progress) loaded(total int) int {
	if p == nil {
		return total
	}
	return total * int(min(time.Since(p.began), p.takes)) / int(p.takes)
}

func (p *progress) info() string {
	if p == nil {
		return ""
	}
	return fmt.Sprintf("loading_start_time:%d\nloading_total_bytes:%d\nloading_loaded_bytes:%d\n"+
		"loading_loaded_perc:%d.00\nloading_eta_seconds:%d\n",
		p.began.Unix(), p.bytes, p.loaded(p.bytes), p.loaded(100), max(0, p.takes-time.Since(p.began))/time.Second)
}
