package kube

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// Command returns a command that runs in the control plane's namespaces and in the current directory, with kubectl
// and helm on its path. It can write only to the cluster's directory.
func (c *Cluster) Command(ctx context.Context, argv ...string) (*exec.Cmd, error) {
	return c.command(ctx, control, argv)
}

// Kubectl runs kubectl as an administrator and returns its trimmed output.
func (c *Cluster) Kubectl(ctx context.Context, args ...string) (string, error) {
	return c.output(ctx, control, nil, append([]string{"kubectl"}, args...)...)
}

// Helm runs helm as an administrator and returns its trimmed output.
func (c *Cluster) Helm(ctx context.Context, args ...string) (string, error) {
	return c.output(ctx, control, nil, append([]string{"helm"}, args...)...)
}

// Apply runs kubectl apply on a manifest.
func (c *Cluster) Apply(ctx context.Context, manifest string, args ...string) error {
	argv := append([]string{"kubectl", "apply", "--filename=-"}, args...)
	_, err := c.output(ctx, control, strings.NewReader(manifest), argv...)
	return err
}

func (c *Cluster) output(ctx context.Context, part string, stdin io.Reader, argv ...string) (string, error) {
	cmd, err := c.command(ctx, part, argv)
	if err != nil {
		return "", err
	}
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	// nsenter forks, so cancellation must reach its child too.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(bytes.TrimSpace(out)), err
}

func (c *Cluster) command(ctx context.Context, part string, argv []string) (*exec.Cmd, error) {
	enter, err := c.nsenter(part)
	if err != nil {
		return nil, err
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	// nsenter's own --wd would open the directory in the host's writable mount.
	cmd := exec.CommandContext(ctx, enter[0], slices.Concat(enter[1:], []string{"env", "--chdir=" + dir}, argv)...)
	cmd.Env = c.environment()
	return cmd, nil
}

// environment omits the caller's variables, such as proxy settings and another cluster's credentials.
func (c *Cluster) environment() []string {
	return []string{
		"PATH=" + Binaries() + ":/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=" + c.Dir, "TMPDIR=" + c.Dir, "KUBECONFIG=" + c.path("admin.conf"),
	}
}

// nsenter returns the start of a command line that runs in a part's namespaces.
func (c *Cluster) nsenter(part string) ([]string, error) {
	pid, err := c.initProcess(part)
	return []string{"nsenter", "--target", pid, "--net", "--mount", "--pid", "--uts", "--ipc"}, err
}

// unshare returns a command line that runs a function of inside.sh as the first process of new namespaces.
func (c *Cluster) unshare(function ...string) []string {
	argv := []string{"unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--mount-proc"}
	return slices.Concat(argv, []string{"bash", c.path("inside.sh")}, function)
}

// spawn starts a detached process in a part's cgroups.
func (c *Cluster) spawn(part string, argv ...string) error {
	log, err := os.OpenFile(c.path(part+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	args := append([]string{"--fork", "bash", c.path("inside.sh"), "enter", part}, argv...)
	cmd := exec.CommandContext(context.Background(), "setsid", args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", c.environment(), log, log
	return cmd.Run()
}

// run runs a command on the host.
func run(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
