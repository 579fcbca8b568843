package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// halves parts the cores that this process may use, to stand for two machines.
func halves() (first, second unix.CPUSet, err error) {
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return first, second, err
	}
	if all.Count() < 2 {
		return first, second, errors.New("there is one core, which cannot be parted; give --shared")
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

// keepOn keeps a process on some cores, with the threads and children that it makes from now on.
func keepOn(cores unix.CPUSet, pid int) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if failed := unix.SchedSetaffinity(id, &cores); !errors.Is(failed, unix.ESRCH) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// startingOn has the programs that f starts run on some cores.
func startingOn(cores unix.CPUSet, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before unix.CPUSet
	if err := errors.Join(unix.SchedGetaffinity(0, &before), unix.SchedSetaffinity(0, &cores)); err != nil {
		return err
	}
	return errors.Join(f(), unix.SchedSetaffinity(0, &before))
}
