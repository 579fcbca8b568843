package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// halves splits the available cores in two, to simulate two hosts.
func halves() (first, second unix.CPUSet, err error) {
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return first, second, err
	}
	if all.Count() < 2 {
		return first, second, errors.New("cannot split a single core; use --shared")
	}
	for core := 0; first.Count()+second.Count() < all.Count(); core++ {
		switch {
		case !all.IsSet(core):
		case first.Count() < all.Count()/2:
			first.Set(core)
		default:
			second.Set(core)
		}
	}
	return first, second, nil
}

// pinTo pins a process, including its future threads and children, to cores.
func pinTo(cores unix.CPUSet, pid int) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if failed := unix.SchedSetaffinity(id, &cores); !errors.Is(failed, unix.ESRCH) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// startPinned calls f so that the processes it starts are pinned to cores.
func startPinned(cores unix.CPUSet, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before unix.CPUSet
	if err := errors.Join(unix.SchedGetaffinity(0, &before), unix.SchedSetaffinity(0, &cores)); err != nil {
		return err
	}
	return errors.Join(f(), unix.SchedSetaffinity(0, &before))
}
