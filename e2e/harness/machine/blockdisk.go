package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"
)

// blockDisk mounts a new ext4 file system at host, on a loop device backed by a memfd. The disk can
// be broken, and its fsync does not wait for the host's disk.
func blockDisk(host string, size int64) (*os.File, error) {
	image, err := memoryFile(size)
	if err != nil {
		return nil, err
	}
	err = withLoop(image, func(device string) error {
		if err := tool(context.Background(), "mkfs.ext4", "-q", "-F", "-m", "0", device); err != nil {
			return err
		}
		return mountDisk(device, host)
	})
	if err == nil {
		err = os.Remove(host + "/lost+found")
	}
	if err != nil {
		return nil, errors.Join(err, image.Close())
	}
	return image, nil
}

func memoryFile(size int64) (*os.File, error) {
	fd, err := unix.MemfdCreate("disk", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("memory for a disk: %w", err)
	}
	f := os.NewFile(uintptr(fd), "disk")
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// withLoop calls use with a loop device for image. The kernel frees the device after the call, or
// after its last unmount.
func withLoop(image *os.File, use func(device string) error) error {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = control.Close() }()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return fmt.Errorf("a free loop device: %w", err)
		}
		path := fmt.Sprintf("/dev/loop%d", number)
		device, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			err = use(path)
			return errors.Join(err, device.Close())
		}
		_ = device.Close()
		if !errors.Is(err, unix.EBUSY) { // EBUSY: another process took the device
			return fmt.Errorf("%s over a file in memory: %w", path, err)
		}
	}
}

func mountDisk(device, host string) error {
	if err := unix.Mount(device, host, "ext4", 0, "errors=remount-ro"); err != nil {
		return fmt.Errorf("mounting %s on %s: %w", device, host, err)
	}
	return nil
}

// BreakDisk makes a block disk read-only, as ext4 does after an I/O error. Open files are affected
// too, and unsynced data is lost. RepairDisk reverts it.
func (n *Node) BreakDisk(path string) error {
	d, err := n.blockDisk(path)
	if err != nil {
		return err
	}
	// A plain remount,ro fails with EBUSY while a file is open for writing.
	if err := unix.Mount("", d.host, "", unix.MS_REMOUNT, "abort"); err != nil {
		return fmt.Errorf("breaking %s of %s: %w", path, n.Name, err)
	}
	return nil
}

// RepairDisk runs fsck on a broken disk and mounts it again. The node must be off, so that no files
// are open.
//
// It works on a copy of the image, because the mount namespaces of other nodes keep the broken file
// system alive and read-only.
func (n *Node) RepairDisk(ctx context.Context, path string) error {
	d, err := n.blockDisk(path)
	if err != nil {
		return err
	}
	if n.On() {
		return fmt.Errorf("repairing %s of %s: the node is on, and holds it", path, n.Name)
	}
	err = unix.Unmount(d.host, 0)
	if err == nil {
		err = n.remount(ctx, d)
	}
	if err != nil {
		return fmt.Errorf("repairing %s of %s: %w", path, n.Name, err)
	}
	return nil
}

func (n *Node) remount(ctx context.Context, d *disk) error {
	info, err := d.image.Stat()
	if err != nil {
		return err
	}
	image, err := memoryFile(info.Size())
	if err != nil {
		return err
	}
	old := d.image
	d.image = image
	defer func() { _ = old.Close() }()
	if _, err := io.Copy(image, io.NewSectionReader(old, 0, info.Size())); err != nil {
		return err
	}
	return withLoop(image, func(device string) error {
		if err := tool(ctx, "e2fsck", "-f", "-y", device); err != nil {
			return err
		}
		return mountDisk(device, d.host)
	})
}

func (n *Node) blockDisk(path string) (*disk, error) {
	d, err := n.disk(path)
	if err == nil && d.image == nil {
		err = fmt.Errorf("%s of %s is no block disk: name it in CreateOptions.BlockDisks", path, n.Name)
	}
	return d, err
}

// tool runs a host command. Exit status 1 of e2fsck (repaired) counts as success.
func tool(ctx context.Context, name string, args ...string) error {
	text, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	var exit *exec.ExitError
	if name == "e2fsck" && errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, text)
	}
	return nil
}
