//go:build e2e

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// Each writer has one connection, and appends its sequence numbers to lists of perList entries.
const goWriters, pythonWriters, writesPerSecond, perList = 16, 4, 250, 1000

// writer is the result of one client. testdata/writers.py prints it too.
type writer struct {
	Name              string
	Sent, Connections int
	// Failed has the errors that the application saw, by sequence number.
	Failed map[int]string
	// Pause is the longest wait for a write. It excludes Backoff, for which redis-py sleeps whatever the server does.
	Pause, Backoff time.Duration
	Seconds        float64
}

func (w *writer) list(n int) string { return fmt.Sprint(w.Name, ":", n/perList) }

// runGoWriter writes with the default settings of go-redis. Its dialer only reaches the lab's network.
func (s *site) runGoWriter(name, address string, stopped *atomic.Bool) writer {
	w, began := writer{Name: name, Failed: map[int]string{}}, time.Now()
	var dials atomic.Int64
	c := goredis.NewClient(&goredis.Options{Addr: address, Password: adoptedPassword,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return s.Lab.Dial(ctx, network, address)
		}})
	defer c.Close()
	for ; !stopped.Load(); w.Sent++ {
		time.Sleep(time.Until(began.Add(time.Duration(w.Sent) * time.Second / writesPerSecond)))
		sentAt := time.Now()
		if err := c.RPush(s.ctx, w.list(w.Sent), w.Sent).Err(); err != nil {
			w.Failed[w.Sent] = err.Error()
		}
		w.Pause = max(w.Pause, time.Since(sentAt))
	}
	w.Connections, w.Seconds = int(dials.Load()), time.Since(began).Seconds()
	return w
}

// whileWriting calls do while go-redis and redis-py clients write through the proxies.
func (s *site) whileWriting(prefix string, do func()) []writer {
	library, err := exec.Command("../../../.ci/fetch/redis-py").Output()
	errtest.Must(s.t, err)
	script, err := filepath.Abs("testdata/writers.py")
	errtest.Must(s.t, err)
	stopFile, all, python := filepath.Join(s.t.TempDir(), "stop"), make([]writer, goWriters), []writer{}
	var stopped atomic.Bool
	var running sync.WaitGroup
	stop := func() {
		stopped.Store(true)
		_ = os.WriteFile(stopFile, nil, 0o600)
		running.Wait()
	}
	defer stop()
	for i := range all {
		address := fmt.Sprint(s.hosts[i%len(s.hosts)].Address, ":", proxyPort)
		running.Go(func() { all[i] = s.runGoWriter(fmt.Sprint(prefix, ":go-redis-", i), address, &stopped) })
	}
	running.Go(func() {
		r, err := s.Lab.Run(s.ctx, "env", "PYTHONPATH="+strings.TrimSpace(string(library)), "REDIS_PASSWORD="+adoptedPassword,
			"/usr/bin/python3", script, s.hosts[1].Address.String(), strconv.Itoa(proxyPort), prefix,
			strconv.Itoa(pythonWriters), strconv.Itoa(writesPerSecond), stopFile)
		if err != nil || json.Unmarshal([]byte(r.Stdout), &python) != nil || r.Stderr != "" {
			s.t.Errorf("redis-py: %v\n%s%s", err, r.Stdout, r.Stderr)
		}
	})
	reader := s.Connect(s.t, s.hosts[0], proxyPort, adoptedPassword)
	waittest.For(s.t, time.Minute, "the writers run", func() bool {
		return reader.LLen(s.ctx, fmt.Sprint(prefix, ":redis-py-", pythonWriters-1, ":0")).Val() >= writesPerSecond
	})
	do()
	time.Sleep(2 * time.Second) // every writer uses the new group
	stop()
	return append(all, python...)
}

// audit counts the acknowledged writes that the proxy's address lacks, and the writes that it has more than once.
func (s *site) audit(writers []writer) (lost, duplicated int) {
	reader := s.Connect(s.t, s.hosts[0], proxyPort, adoptedPassword)
	for _, w := range writers {
		stored := map[string]int{}
		for n := 0; n < w.Sent; n += perList {
			entries, err := reader.LRange(s.ctx, w.list(n), 0, -1).Result()
			errtest.Must(s.t, err)
			for _, entry := range entries {
				stored[entry]++
			}
		}
		for n := range w.Sent {
			times := stored[strconv.Itoa(n)]
			if duplicated += max(times-1, 0); times == 0 && w.Failed[n] == "" {
				lost++
			}
			if strings.Contains(w.Failed[n], "NOREPLICAS") {
				s.t.Errorf("%s got: %s", w.Name, w.Failed[n])
			}
		}
	}
	return lost, duplicated
}
