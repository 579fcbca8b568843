// Command demo shows what the default durability is for. It starts a lab with a default group and a fast one on the same
// three nodes, and gives both the same fault under a writer: the replicas stall, and then the master's node is lost.
// It prints how many acknowledged writes each group lost, and fails if the default one lost any.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	// stall is how long the replicas are stopped. It must let the writers overflow the sockets' buffers, whose contents
	// would survive the master.
	stall = 2 * time.Second
	// limit ends a demo that hangs.
	limit = 3 * time.Minute
)

func main() {
	binary := flag.String("redfleet", "bin/redfleet", "the binary that runs the lab")
	network := flag.String("net", "127.0.9", "first three octets of the lab's loopback addresses")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	ctx, cancel := context.WithTimeout(ctx, limit)
	err := run(ctx, *binary, *network)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, binary, network string) (err error) {
	fmt.Println("Starting three nodes with two groups: a default one, and one that asks for fast")
	l, err := newLab(binary, network)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.remove()) }()
	if err := l.start(ctx); err != nil {
		return err
	}
	fmt.Println("redfleet has made the default group synchronous")
	fast, err := l.write(ctx, fastGroup, fastPort)
	if err != nil {
		return err
	}
	defer fast.close()
	byDefault, err := l.write(ctx, defaultGroup, defaultPort)
	if err != nil {
		return err
	}
	defer byDefault.close()

	if err := injectFault(ctx, l, fast, byDefault); err != nil {
		return err
	}
	fastLost, err := report(ctx, "fast", fast)
	if err != nil {
		return err
	}
	defaultLost, err := report(ctx, "default", byDefault)
	if err != nil {
		return err
	}
	fmt.Printf("demo fast_lost=%d default_lost=%d\n", fastLost, defaultLost)
	if defaultLost > 0 {
		return errors.New("the default group lost acknowledged writes; please report this")
	}
	return nil
}

// injectFault returns when both groups accept writes again.
func injectFault(ctx context.Context, l *lab, writers ...*writer) error {
	fmt.Println("Writing to both through a proxy")
	if err := awaitWrites(ctx, writers); err != nil {
		return err
	}
	fmt.Printf("Stalling the replicas on n2 and n3 for %s\n", stall)
	resume, err := l.pauseReplicas(ctx)
	if err == nil {
		time.Sleep(stall)
		fmt.Println("Killing every process on n1, which has both masters")
		_, err = l.redfleet(ctx, "lab", "kill", masterNode)
	}
	if resume(); err != nil {
		return err
	}
	fmt.Println("Waiting for new masters")
	return awaitWrites(ctx, writers)
}

func report(ctx context.Context, name string, w *writer) (lost int, err error) {
	acknowledged, lost, err := w.check(ctx)
	if err != nil {
		return 0, fmt.Errorf("reading the writes of the %s group: %w", name, err)
	}
	fmt.Printf("  %-8s %6d writes acknowledged, %6d lost\n", name, acknowledged, lost)
	return lost, nil
}
