// Kubelab keeps a test cluster of package kube running, for development.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/redfleet/redfleet/e2e/harness/kube"
)

const usage = `usage: kubelab COMMAND

  up | down              start the cluster, or remove it with all its data
  load ARCHIVE...        import images on all nodes
  run COMMAND...         run kubectl, helm or another command in the cluster's network
  off NODE | boot NODE   power a node off or on: n1, n2 or n3
  stop-api | start-api   kill or start the API server
  wipe VOLUME            delete the files of a PersistentVolume

The cluster's directory is $` + kube.DirVariable + `, by default ` + defaultDir + `.`

const defaultDir = "/tmp/redfleet-kube"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := errors.New(usage)
	if len(os.Args) > 1 {
		err = run(ctx, cmp.Or(os.Getenv(kube.DirVariable), defaultDir), os.Args[1], os.Args[2:])
	}
	stop()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && os.Args[1] == "run" {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir, command string, args []string) error {
	if command == "up" && len(args) == 0 {
		_, err := kube.Up(ctx, dir)
		return err
	}
	c, err := kube.Open(dir)
	switch {
	case err != nil:
		return err
	case command == "down" && len(args) == 0:
		return c.Down()
	case command == "load" && len(args) > 0:
		return c.Load(ctx, args...)
	case command == "off" && len(args) == 1:
		return c.PowerOff(ctx, args[0])
	case command == "boot" && len(args) == 1:
		return c.Boot(ctx, args[0])
	case command == "stop-api" && len(args) == 0:
		return c.StopAPIServer(ctx)
	case command == "start-api" && len(args) == 0:
		return c.StartAPIServer(ctx)
	case command == "wipe" && len(args) == 1:
		return c.WipeVolume(args[0])
	case command == "run" && len(args) > 0:
		cmd, err := c.Command(ctx, args...)
		if err != nil {
			return err
		}
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		return cmd.Run()
	}
	return errors.New(usage)
}
