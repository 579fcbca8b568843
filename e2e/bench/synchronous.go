package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// benchSynchronous switches one group between two durability levels, and measures both through the same proxy.
func benchSynchronous(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	rounds := flags.Int("rounds", 5, "measurements of each level")
	window := flags.Duration("window", time.Second, "how long to measure each load")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	connections := flags.String("conns", "50,1", "comma-separated numbers of connections")
	baseline := flags.String("baseline", string(fleet.Acknowledged), "the level to compare with, such as fast")
	var delays []zoneDelay
	flags.Func("delays", "comma-separated round-trip times to add between zones, such as 0,1ms,5ms", func(list string) (err error) {
		delays, err = parseZoneDelays(list)
		return err
	})
	if err := flags.Parse(args); err != nil {
		return err
	}
	conns, err := parseSizes("--conns", *connections, 1, 1000)
	if err != nil {
		return err
	}
	relayed := len(delays) > 0
	if !relayed {
		delays = []zoneDelay{{}}
	}
	cases := speedBench{pipelines: []int{1}, conns: conns, sizes: []int{64}}.cases()
	levels := []fleet.Durability{fleet.Durability(*baseline), fleet.Synchronous}
	results := make([][2][]endpointResult, len(delays)) // by delay, level and case
	for i := range results {
		results[i] = [2][]endpointResult{make([]endpointResult, len(cases)), make([]endpointResult, len(cases))}
	}
	ctx, stopRelay := context.WithCancel(ctx)
	defer stopRelay()
	err = withMachine(ctx, *binary, func(m *machine) (err error) {
		m.net = *network
		proxy := fleet.Addr{Host: m.host(1), Port: fleet.DefaultPort + fleet.ProxyOffset}
		l, _, err := m.labUp(ctx, failoverNodes, m.consul.addr, "--proxy")
		defer func() { err = errors.Join(err, l.down()) }()
		var relay zoneRelay
		if err == nil && relayed {
			err = relay.interpose(ctx, l)
		}
		for i := 0; i < 2*max(1, *rounds) && err == nil; i++ {
			side := (i + 1) / 2 % 2 // each level goes first in every other round
			progress("synchronous round %d: %s", i/2+1, levels[side])
			err = l.setDurability(ctx, levels[side])
			for d := 0; d < len(delays) && err == nil; d++ {
				relay.delay.Store(&delays[d])
				err = l.measureProxy(ctx, proxy, cases, results[d][side], *window)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	for d, delay := range delays {
		for i, c := range cases {
			line := synchronousLine(c, *baseline, &results[d][0][i], &results[d][1][i])
			if relayed {
				line += " " + delay.String()
			}
			fmt.Println(line)
		}
	}
	return nil
}

// synchronousLine formats the result r of one case, and its baseline.
func synchronousLine(c speedCase, level string, base, r *endpointResult) string {
	ms := func(times []time.Duration) float64 { return median(times).Seconds() * 1000 }
	return fmt.Sprintf("synchronous conns=%d ratio=%.2f p99_ms=%.2f op=%s rps=%.0f p50_ms=%.2f "+
		"%[7]s_rps=%.0[8]f %[7]s_p50_ms=%.2[9]f %[7]s_p99_ms=%.2[10]f",
		c.conns, r.ratioTo(base), ms(r.p99), c.op, r.rate(), ms(r.p50), level, base.rate(), ms(base.p50), ms(base.p99))
}

// specWith writes the lab's spec with a durability level, and returns its path.
func (l *lab) specWith(level fleet.Durability) (string, error) {
	spec, err := os.ReadFile(filepath.Join(l.dir, "spec.toml"))
	if err != nil {
		return "", err
	}
	path := filepath.Join(l.dir, "durability.toml")
	text := strings.Replace(string(spec), "[[group]]\n", fmt.Sprintf("[[group]]\ndurability = %q\n", level), 1)
	return path, os.WriteFile(path, []byte(text), 0o600)
}

// setDurability changes the level of the lab's group, and waits until it is in effect.
func (l *lab) setDurability(ctx context.Context, level fleet.Durability) error {
	path, err := l.specWith(level)
	if err != nil {
		return err
	}
	if _, err := l.run(ctx, "apply", path, "--yes", "--wait"); err != nil {
		return err
	}
	return poll(ctx, 200*time.Millisecond, "the proxy has the new level", func() error {
		report, err := l.proxyReport(ctx, nodeName(1))
		if err == nil && (len(report.Groups) == 0 || report.Groups[0].Synchronous != (level == fleet.Synchronous)) {
			err = errors.New("it still has the old one")
		}
		return errors.Join(err, l.verified(ctx))
	})
}

func (l *lab) proxyReport(ctx context.Context, name string) (fleet.ProxyReport, error) {
	client, err := consul.New(consul.Options{Address: l.consul})
	if err != nil {
		return fleet.ProxyReport{}, err
	}
	defer client.Close()
	e, _, errGet := client.Get(ctx, fleet.KeysOf("lab").Proxy(name))
	report, err := records.Decode[fleet.ProxyReport](e.Key, e.Value)
	return report, errors.Join(errGet, err)
}

// measureProxy adds one round to the result of each case.
func (l *lab) measureProxy(ctx context.Context, proxy fleet.Addr, cases []speedCase, results []endpointResult, window time.Duration) error {
	password, err := l.password(ctx)
	if err != nil {
		return err
	}
	client := redis.DialTimeout(proxy, password, wireLimit)
	defer func() { _ = client.Close() }()
	for i, c := range cases {
		if err := client.Set(ctx, c.key(), c.value()); err != nil {
			return err
		}
		pipeline, replies := c.wire()
		err := withLoad(ctx, proxy, password, c.conns, pipeline, replies, func(l *load) error {
			done, err := l.run(ctx, window)
			if err == nil {
				results[i].add(done, c)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", c, err)
		}
	}
	return nil
}
