package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/platform"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// table is the nftables table reserved for isolation.
	table = "redfleet_drill"
	// timer is the unit that deletes the table.
	timer = "redfleet-drill-isolate"
)

// Isolate drops traffic in both directions between this node and the group's other instances for
// the duration cut. Clients and other traffic are unaffected.
//
// The isolation ends even if this process dies: the kernel expires the peer addresses, and a
// systemd timer, set in advance, deletes the table. A reboot also ends it.
func Isolate(ctx context.Context, cfg specfile.AgentConfig, g fleet.InstanceGoal, cut time.Duration, effects effect.Runner) error {
	if !platform.For(cfg).RequiresSystemd() {
		return errors.New("isolating a node requires that systemd runs the instances, because a systemd timer ends the isolation; nothing was changed")
	}
	peers, ports, err := peersOf(ctx, cfg, g)
	if err != nil {
		return err
	}
	nft, err := exec.LookPath("nft")
	if err != nil {
		return fmt.Errorf("%w; install nftables; nothing was changed", err)
	}
	err = effects.Do(ctx, LabelDeadMan, func(ctx context.Context) error {
		return runTool(ctx, "", "systemd-run", "--quiet", "--collect", "--unit="+timer, "--on-active="+seconds(cut),
			"--timer-property=AccuracySec=100ms", nft, "delete", "table", "inet", table)
	})
	if err != nil {
		return fmt.Errorf("%w; no traffic was blocked (to see whether an earlier isolation is still active: systemctl status %s.timer)", err, timer)
	}
	err = effects.Do(ctx, LabelCut, func(ctx context.Context) error { return runTool(ctx, rules(peers, ports, cut), nft, "-f", "-") })
	if err != nil {
		// nft is atomic, so nothing was blocked. Free the timer's name for a retry.
		err = errors.Join(err, effects.Do(context.WithoutCancel(ctx), LabelDeadMan, func(ctx context.Context) error {
			return runTool(ctx, "", "systemctl", "stop", timer+".timer")
		}))
	}
	return err
}

// seconds formats d for systemd and nft, rounded up. The timer starts first, so the isolation is
// slightly shorter.
func seconds(d time.Duration) string { return fmt.Sprintf("%ds", int((d+time.Second-1)/time.Second)) }

// rules returns an nft script that drops traffic with peers on ports. Its set elements expire after
// cut.
func rules(peers []net.IP, ports []int, cut time.Duration) string {
	var v4, v6 []net.IP
	for _, ip := range peers {
		if ip.To4() != nil {
			v4 = append(v4, ip)
		} else {
			v6 = append(v6, ip)
		}
	}
	var b strings.Builder
	set := func(name, kind string, list []net.IP) {
		fmt.Fprintf(&b, "  set %s { type %s; flags timeout;", name, kind)
		if len(list) > 0 {
			fmt.Fprintf(&b, " elements = { %s };", join(list, " timeout "+seconds(cut)))
		}
		b.WriteString(" }\n")
	}
	chain := func(hook, side string) {
		fmt.Fprintf(&b, "  chain %s { type filter hook %s priority -300; policy accept;\n", hook, hook)
		for _, match := range []string{"ip " + side + " @peers4", "ip6 " + side + " @peers6"} {
			for _, end := range []string{"sport", "dport"} {
				fmt.Fprintf(&b, "    %s tcp %s { %s } drop\n", match, end, join(ports, ""))
			}
		}
		b.WriteString("  }\n")
	}
	fmt.Fprintf(&b, "table inet %s\ndelete table inet %s\ntable inet %s {\n", table, table, table)
	set("peers4", "ipv4_addr", v4)
	set("peers6", "ipv6_addr", v6)
	chain("input", "saddr")
	chain("output", "daddr")
	b.WriteString("}\n")
	return b.String()
}

// runTool runs a command and includes its output in any error.
func runTool(ctx context.Context, input string, argv ...string) error {
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &output, &output
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", argv[0], err, strings.TrimSpace(output.String()))
	}
	return nil
}
