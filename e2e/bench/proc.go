package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// cleanupLimit bounds each cleanup step. Cleanup cannot use the main context, which an interrupt
// cancels.
const cleanupLimit = 30 * time.Second

// command runs a program to completion. Cancellation sends SIGTERM, then SIGKILL after ten seconds.
// Errors include the end of the output.
func command(ctx context.Context, name string, args ...string) (stdout string, err error) {
	stdout, _, err = commandWithPeak(ctx, name, args...)
	return stdout, err
}

// commandWithPeak also returns the peak resident memory of the program, or of its largest child.
func commandWithPeak(ctx context.Context, name string, args ...string) (stdout string, peak int64, err error) {
	cmd := exec.CommandContext(ctx, name, args...)
	// Use a new process group, so Ctrl-C cannot interrupt cleanup.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	// A daemon that it leaves behind may hold stderr open.
	cmd.WaitDelay = 10 * time.Second
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		text := errs.String() + out.String()
		return out.String(), 0, fmt.Errorf("%s %s: %w\n%s", filepath.Base(name), strings.Join(args, " "), err, text[max(0, len(text)-3000):])
	}
	if usage, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		peak = usage.Maxrss << 10
	}
	return out.String(), peak, nil
}

// process is one entry of /proc.
type process struct {
	pid  int
	argv []string
	exe  string
	cwd  string
}

// processes lists the visible processes, skipping those that exit meanwhile.
func processes() ([]process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var list []process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		dir := filepath.Join("/proc", e.Name())
		argv, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil || len(argv) == 0 {
			continue // exited, zombie or kernel thread
		}
		p := process{pid: pid, argv: strings.Split(strings.TrimRight(string(argv), "\x00"), "\x00")}
		p.exe, _ = os.Readlink(filepath.Join(dir, "exe"))
		p.cwd, _ = os.Readlink(filepath.Join(dir, "cwd"))
		list = append(list, p)
	}
	return list, nil
}

// under reports whether p's working directory or an argument is inside dir.
func (p process) under(dir string) bool {
	if inside(p.cwd, dir) {
		return true
	}
	for _, arg := range p.argv {
		if _, value, ok := strings.Cut(arg, "="); ok && inside(value, dir) || inside(arg, dir) {
			return true
		}
	}
	return false
}

func inside(path, dir string) bool { return dir != "" && strings.HasPrefix(path+"/", dir+"/") }

// killAllUnder kills the remaining processes under dir. It logs them, because normal shutdown should
// leave none.
func killAllUnder(dir string) error {
	var left []string
	deadline := time.Now().Add(cleanupLimit)
	for {
		list, err := processes()
		if err != nil {
			return err
		}
		alive := 0
		for _, p := range list {
			if p.pid == os.Getpid() || !p.under(dir) {
				continue
			}
			alive++
			left = append(left, fmt.Sprintf("%d (%s)", p.pid, strings.Join(p.argv, " ")))
			_ = syscall.Kill(p.pid, syscall.SIGKILL)
		}
		if alive == 0 {
			break
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("cannot kill %d processes of %s", alive, dir)
		}
		time.Sleep(20 * time.Millisecond)
	}
	if len(left) > 0 {
		progress("killed leftover processes: %s", strings.Join(left, ", "))
	}
	return nil
}

type processUsage struct {
	rss  int64         // bytes resident now
	peak int64         // peak resident bytes
	cpu  time.Duration // user and system time since its start
}

// ticks is USER_HZ, the unit of /proc/<pid>/stat. It is 100 on every Linux that Go supports.
const ticks = 100

// usageOf reads /proc/<pid>/status and stat (proc(5)).
func usageOf(pid int) (processUsage, error) {
	var u processUsage
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	status, err := os.ReadFile(filepath.Join(dir, "status"))
	if err != nil {
		return u, err
	}
	sizes := map[string]*int64{"VmRSS": &u.rss, "VmHWM": &u.peak}
	for line := range strings.SplitSeq(string(status), "\n") {
		name, value, _ := strings.Cut(line, ":")
		if size := sizes[name]; size != nil {
			kb, err := strconv.ParseInt(strings.Fields(value)[0], 10, 64)
			if err != nil {
				return u, fmt.Errorf("%s of %d: %w", name, pid, err)
			}
			*size = kb << 10
		}
	}
	stat, err := os.ReadFile(filepath.Join(dir, "stat"))
	if err != nil {
		return u, err
	}
	// The name, in brackets, may hold spaces; utime and stime are fields 14, 15.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	for _, field := range fields[11:13] {
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return u, fmt.Errorf("times of %d: %w", pid, err)
		}
		u.cpu += time.Duration(n) * time.Second / ticks
	}
	return u, nil
}

func usages(pids ...int) (map[int]processUsage, error) {
	all := map[int]processUsage{}
	for _, pid := range pids {
		u, err := usageOf(pid)
		if err != nil {
			return nil, err
		}
		all[pid] = u
	}
	return all, nil
}
