// Command bench benchmarks redfleet on this host, against a manual setup (e2e/bench/byhand) if there is
// one:
//
//	bench bringup     time to a verified group, and failover time
//	bench crash       master crash: immediate failover, failed restart, plain Sentinel
//	bench clients     each kind of failover, with the clients of docs/guides/clients.md
//	bench footprint   resource usage of an idle agent
//	bench spec        CPU time of spec check and plan with 1,000 groups
//	bench fleet       10 and 200 real agents with Consul and simulated Redis
//	bench masters     simultaneous master crashes in many groups of real servers
//	bench cluster     cluster creation and resharding under load, against redis-cli
//	bench proxied     failovers and proxy upgrades, with single-address clients
//	bench proxy       proxy speed and memory, against HAProxy and no proxy
//	bench proxy-crash the worst of 100 master crashes, through a proxy
//	bench backup      backup under load, against redis-cli --rdb
//	bench restore     restore and import, against the engine's own load and sync
//	bench analyze     backup analyze, against the engine's load of the same keys
//	bench compare     compare under writes: time, memory, planted differences and the clients' p99
//	bench breadth     every command with 1 and 30 groups, and the data commands on several shapes and sizes
//	bench synchronous throughput and latency through a proxy, synchronous against acknowledged without WAIT
//	bench size        restarts, stalls and crashes of a group with data, against plain Sentinel
//	bench unattended  failures of a cluster without an operator, against a plain Redis Cluster
//	bench tls         throughput, p99, bring-up and failover, TLS against plaintext
//	bench suite       Redis's test suite, run directly and through a proxy
//
// It runs bin/redfleet and a private Consul, and removes its processes and directories even after
// an interrupt or failure. Results go to stdout, one per line, and progress to stderr.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const usage = `usage: bench bringup [--nodes 3,5] [--rounds 5] [--plain-rounds 3] [--failover-rounds 20] [--redfleet bin/redfleet]
       bench crash [--rounds 20] [--redfleet bin/redfleet]
       bench clients [--rounds 20] [--only planned,crash,shutdown,sentinel-failover,refusal,silence] [--with go-redis,redis-py…] [--redfleet bin/redfleet]
       bench footprint [--window 2m] [--redfleet bin/redfleet]
       bench spec [--groups 1000] [--redfleet bin/redfleet]
       bench fleet [--agents 10,200] [--window 2m] [--limit 5m] [--redfleet bin/redfleet]
       bench masters [--groups 30] [--redfleet bin/redfleet]
       bench cluster [--rounds 3] [--net 127.0.0] [--redfleet bin/redfleet]
       bench proxied [--rounds N] [--only failover,drain,restart,crash,upgrade,move] [--with go-redis,redis-py…] [--net 127.0.0] [--redfleet bin/redfleet]
       bench proxy [--only speed,idle,abuse] [--p 1,16] [--conns 1,50,1000] [--op get,set] [--size 64,16384] [--rounds 5] [--window 250ms] [--idle 10000] [--net 127.0.0] [--redfleet bin/redfleet]
       bench proxy-crash [--crashes 100] [--groups 9] [--net 127.0.0] [--redfleet bin/redfleet]
       bench backup [--gb 2] [--rounds 3] [--load 10000] [--net 127.0.0] [--redfleet bin/redfleet]
       bench analyze [--keys 10000000] [--net 127.0.0] [--redfleet bin/redfleet]
       bench compare [--keys 2000000] [--load 5000] [--window 10s] [--net 127.0.0] [--redfleet bin/redfleet]
       bench restore [--keys 2000000] [--only restore,scratch,import] [--net 127.0.0] [--redfleet bin/redfleet]
       bench breadth [--gb 0.2] [--only small,hashes,commands…] [--net 127.0.0] [--redfleet bin/redfleet]
       bench synchronous [--rounds 5] [--window 1s] [--conns 50,1] [--delays 0,1ms,5ms] [--net 127.0.0] [--redfleet bin/redfleet]
       bench size [--gb 0.4] [--events crash,hung…] [--levels plain,fast,synchronous] [--limit 5m] [--net 127.0.0] [--redfleet bin/redfleet]
       bench unattended [--events cold-start,partition…] [--setups redfleet,plain] [--parallel 12] [--limit 90s] [--logs dist/unattended] [--net 127.0.0] [--redfleet bin/redfleet]
       bench tls [--rounds 5] [--window 1s] [--net 127.0.0] [--redfleet bin/redfleet]
       bench suite [--only unit/multi,unit/type/list…] [--net 127.0.0] [--redfleet bin/redfleet]`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:])
	stop()
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	flags.Usage = func() { fmt.Fprintln(os.Stderr, usage) }
	binary := flags.String("redfleet", "bin/redfleet", "the binary to measure")
	switch args[0] {
	case "bringup":
		nodes := flags.String("nodes", "3,5", "comma-separated group sizes")
		rounds := flags.Int("rounds", 5, "rounds of redfleet and of the seeded manual setup")
		plain := flags.Int("plain-rounds", 3, "rounds of the plain manual setup, which takes 10 s")
		failovers := flags.Int("failover-rounds", 20, "failover rounds for each setup; 0 for none")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		sizes, err := parseSizes("--nodes", *nodes, 3, 9)
		if err != nil {
			return err
		}
		return withMachine(ctx, *binary, func(m *machine) error {
			if err := benchBringup(ctx, m, sizes, *rounds, min(*plain, *rounds)); err != nil {
				return err
			}
			return benchFailover(ctx, m, *failovers)
		})
	case "crash":
		rounds := flags.Int("rounds", 20, "number of times to kill each master")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		return withMachine(ctx, *binary, func(m *machine) error { return benchCrash(ctx, m, *rounds) })
	case "cluster":
		rounds := flags.Int("rounds", 3, "rounds of redfleet and of redis-cli")
		network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		return withMachine(ctx, *binary, func(m *machine) error {
			m.net = *network
			return benchCluster(ctx, m, max(1, *rounds))
		})
	case "clients":
		rounds := flags.Int("rounds", 20, "rounds of each scenario")
		only := flags.String("only", "", "comma-separated scenarios (default all)")
		with := flags.String("with", "", "comma-separated clients (default all)")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		var missed []error
		b := clientsBench{rounds: *rounds, only: *only, with: *with, print: func(r result) {
			fmt.Println(r)
			if why := r.misses(); why != "" {
				missed = append(missed, errors.New(why))
			}
		}}
		err := withMachine(ctx, *binary, func(m *machine) error { return b.run(ctx, m) })
		return errors.Join(append(missed, err)...)
	case "proxied", "proxy", "proxy-crash", "suite":
		network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
		bench, err := proxyBench(flags, args[1:])
		if err != nil {
			return err
		}
		return withMachine(ctx, *binary, func(m *machine) error {
			m.net = *network
			return bench(ctx, m)
		})
	case "backup":
		return benchBackup(ctx, flags, args[1:], binary)
	case "analyze":
		return benchAnalyze(ctx, flags, args[1:], binary)
	case "compare":
		return benchCompare(ctx, flags, args[1:], binary)
	case "restore":
		return benchRestore(ctx, flags, args[1:], binary)
	case "breadth":
		return benchBreadth(ctx, flags, args[1:], binary)
	case "synchronous":
		return benchSynchronous(ctx, flags, args[1:], binary)
	case "size":
		return benchSize(ctx, flags, args[1:], binary)
	case "unattended":
		return benchUnattended(ctx, flags, args[1:], binary)
	case "tls":
		return benchTLS(ctx, flags, args[1:], binary)
	case "spec":
		return benchSpec(ctx, flags, args[1:], binary)
	case "footprint":
		window := flags.Duration("window", 2*time.Minute, "measurement duration")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		return withMachine(ctx, *binary, func(m *machine) error { return benchFootprint(ctx, m, *window) })
	case "masters":
		groups := flags.Int("groups", 30, "number of groups")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		if *groups < 1 || *groups > 300 {
			return fmt.Errorf("--groups %d: must be from 1 to 300", *groups)
		}
		return withMachine(ctx, *binary, func(m *machine) error {
			r, err := benchMasters(ctx, m, *groups)
			if err == nil {
				fmt.Println(r)
			}
			return err
		})
	case "fleet":
		agents := flags.String("agents", "10,200", "comma-separated fleet sizes")
		window := flags.Duration("window", 2*time.Minute, "how long to measure each idle fleet")
		limit := flags.Duration("limit", 5*time.Minute, "timeout for each step")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		sizes, err := parseSizes("--agents", *agents, 3, 10_000)
		if err != nil {
			return err
		}
		return fleetBench{window: *window, limit: *limit}.run(ctx, *binary, sizes, func(r fleetResult) { fmt.Println(r) })
	}
	return errors.New(usage)
}

func parseSizes(flag, list string, least, maximum int) ([]int, error) {
	var sizes []int
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < least || n > maximum {
			return nil, fmt.Errorf("%s %s: each size must be a number from %d to %d", flag, list, least, maximum)
		}
		sizes = append(sizes, n)
	}
	return sizes, nil
}

// machine is the environment shared by all benchmarks.
type machine struct {
	redfleet string // the binary, absolute
	root     string // the repository, absolute
	scripts  string // e2e/bench/byhand, absolute
	net      string // first three octets of the lab's addresses
	temp     string // private temporary directory
	consul   *consulAgent
}

// withMachine sets up the environment, calls f and cleans up, killing any process still running
// from the temporary directory.
func withMachine(ctx context.Context, binary string, f func(*machine) error) error {
	return withoutConsul(binary, func(m *machine) (err error) {
		if m.consul, err = startConsul(ctx, filepath.Join(m.temp, "consul"), ""); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, m.consul.stop()) }()
		return f(m)
	})
}

// withoutConsul is like withMachine, but does not start Consul.
func withoutConsul(binary string, f func(*machine) error) (err error) {
	m := &machine{net: "127.0.0"}
	if m.redfleet, err = filepath.Abs(binary); err != nil {
		return err
	}
	if _, err := os.Stat(m.redfleet); err != nil {
		return fmt.Errorf("%w: build it first: make build", err)
	}
	if m.root, err = filepath.Abs("."); err != nil {
		return err
	}
	m.scripts = filepath.Join(m.root, "e2e", "bench", "byhand")
	if _, err := os.Stat(m.scripts); err != nil {
		return fmt.Errorf("%w: run this at the root of the repository", err)
	}
	if m.temp, err = os.MkdirTemp("", "redfleet-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, killAllUnder(m.temp), os.RemoveAll(m.temp)) }()
	return f(m)
}

func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}
