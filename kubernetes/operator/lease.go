package operator

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	healthPort = "8081"
	// The leader exits if a renewal takes longer than renewDeadline.
	leasePollInterval, renewInterval, renewDeadline = 250 * time.Millisecond, 2 * time.Second, 10 * time.Second
	// A leader is lost once it has missed lostProbes in a row, and has not renewed for overdueAfter.
	lostProbes, leaderProbeTimeout, overdueAfter = 3, 500 * time.Millisecond, renewInterval + time.Second
)

var errTakenOver = errors.New("another operator has taken over")

// leaseLock lets the standby take the Lease of a lost leader before it expires. A shorter Lease would also expire
// whenever the API server stalls.
type leaseLock struct {
	resourcelock.Interface
	log  logrus.FieldLogger
	dial func(ctx context.Context, network, address string) (net.Conn, error)
	// stop shuts this operator down.
	stop func()
	// renewedAt is zero until this operator leads.
	renewedAt time.Time
	// exclusiveAt is when a Lease that was taken early would have expired. It is constant once this operator leads.
	exclusiveAt time.Time
	// seen is the leader's last renewal, first read at seenAt.
	seen   []byte
	seenAt time.Time
	// reached is the holder that last answered a probe, and missed counts the probes since.
	reached string
	missed  int
}

func newLeaseLock(config *rest.Config, o Options, pod string, stop func()) (*leaseLock, error) {
	lock, err := resourcelock.NewFromKubeconfig(resourcelock.LeasesResourceLock, o.OwnNamespace, manager,
		resourcelock.ResourceLockConfig{Identity: pod + "_" + rand.Text() + "@" + o.PodIP}, config, renewDeadline)
	dialer := net.Dialer{Timeout: leaderProbeTimeout}
	return &leaseLock{Interface: lock, log: o.Log, dial: dialer.DialContext, stop: stop}, err
}

// Get reports the Lease of a lost leader as free. Taking it still fails if the leader renews it first.
func (l *leaseLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	record, raw, err := l.Interface.Get(ctx)
	switch {
	case err != nil, record.HolderIdentity == "", record.HolderIdentity == l.Identity():
	case !l.renewedAt.IsZero(): // the elector would keep leading until renewDeadline
		l.stop()
		return nil, nil, errTakenOver
	case l.isLost(ctx, record.HolderIdentity, raw):
		l.log.Warnf("the leader %s is unreachable; taking over before its Lease expires", record.HolderIdentity)
		l.exclusiveAt = l.seenAt.Add(time.Duration(record.LeaseDurationSeconds) * time.Second)
		record.HolderIdentity = ""
	}
	return record, raw, err
}

// isLost probes the holder, and reports whether its answers and its renewals have stopped together.
func (l *leaseLock) isLost(ctx context.Context, holder string, renewal []byte) bool {
	_, ip, _ := strings.Cut(holder, "@")
	if ip == "" { // the holder does not know its address
		return false
	}
	if !bytes.Equal(renewal, l.seen) {
		l.seen, l.seenAt = renewal, time.Now()
		if l.missed > 0 { // the leader runs, so the probes are blocked, for example by a NetworkPolicy
			l.reached = ""
		}
	}
	l.missed++
	if conn, err := l.dial(ctx, "tcp", net.JoinHostPort(ip, healthPort)); err == nil {
		_ = conn.Close()
		l.reached, l.missed = holder, 0
	}
	return l.reached == holder && l.missed >= lostProbes && time.Since(l.seenAt) >= overdueAfter
}

// Update skips renewals that are not due, because the elector renews as often as it polls.
func (l *leaseLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	began := time.Now()
	if record.HolderIdentity != "" && began.Sub(l.renewedAt) < renewInterval {
		return nil
	}
	if l.renewedAt.IsZero() { // a stopping standby has to learn that it got the Lease, so that it releases it
		ctx = context.WithoutCancel(ctx)
	}
	err := l.Interface.Update(ctx, record)
	if err == nil {
		l.renewedAt = began
	}
	return err
}
