// Images builds and caches the base images of the test machines, so that no test has to wait for
// them:
//
//	go run ./e2e/harness/images                    the usual images
//	go run ./e2e/harness/images trixie/sid-valkey  the named images
//
// An image name is a Debian suite, optionally followed by a slash and a machine.Engines value.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/e2e/harness/machine"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log := logrus.New()
	log.SetLevel(logrus.WarnLevel)
	names := os.Args[1:]
	if len(names) == 0 {
		names = []string{"bookworm", "trixie"}
		for _, suite := range []string{"bullseye", "bookworm", "trixie"} {
			names = append(names, suite+"/"+string(machine.NoEngines))
		}
	}
	for _, name := range names {
		suite, engines, _ := strings.Cut(name, "/")
		start := time.Now()
		dir, err := machine.Prepare(ctx, machine.Options{Suite: suite, Engines: machine.Engines(engines), Log: log})
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			stop()
			os.Exit(1)
		}
		fmt.Printf("image %s: %s (%.0f s)\n", name, dir, time.Since(start).Seconds())
	}
}
