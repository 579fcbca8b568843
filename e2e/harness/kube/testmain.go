package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
)

// DirVariable is the environment variable with the directory of a running cluster.
const DirVariable = "REDFLEET_KUBE"

// Main is the body of a TestMain. It calls tests with a cluster and returns the exit code.
//
// It uses the cluster that DirVariable names, and leaves it running. Otherwise it starts one and runs the test binary
// again as a child process, so that it can remove the cluster even after a panic, a timeout or an interrupt.
func Main(tests func(*Cluster) error) int {
	if err := runTests(tests); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runTests(tests func(*Cluster) error) (err error) {
	if dir := os.Getenv(DirVariable); dir != "" {
		c, err := Open(dir)
		if err != nil {
			return err
		}
		return tests(c)
	}
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	defer stop()
	c, err := Up(ctx, filepath.Join(os.TempDir(), fmt.Sprint("kube-", os.Getpid())))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Down()) }()
	child := exec.CommandContext(ctx, os.Args[0], os.Args[1:]...)
	child.Env, child.Stdout, child.Stderr = append(os.Environ(), DirVariable+"="+c.Dir), os.Stdout, os.Stderr
	return child.Run()
}
