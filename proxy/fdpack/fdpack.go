// Package fdpack packs open sockets and their metadata into one file descriptor, for handover to the next process. The
// descriptor is a Unix socket with queued SCM_RIGHTS messages, so nothing is written to disk and systemd stores one
// descriptor instead of thousands. It can be unpacked only once.
package fdpack

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// maxFDsPerMessage is the kernel's SCM_MAX_FD.
const maxFDsPerMessage = 253

// Pack returns a file that holds metadata and keeps the sockets open. It always closes the caller's descriptors.
func Pack(metadata []byte, sockets []int) (packed *os.File, err error) {
	defer func() {
		for _, fd := range sockets {
			_ = unix.Close(fd)
		}
	}()
	memory, err := osdep.MemfdCreate("note")
	if err != nil {
		return nil, fmt.Errorf("memfd_create: %w", err)
	}
	written := os.NewFile(uintptr(memory), "note")
	defer written.Close()
	if _, err := written.Write(metadata); err != nil {
		return nil, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|osdep.SockCloexec, 0)
	if err != nil {
		return nil, fmt.Errorf("socketpair: %w", err)
	}
	defer func() { _ = unix.Close(pair[0]) }()
	for some := range slices.Chunk(append([]int{memory}, sockets...), maxFDsPerMessage) {
		if err := unix.Sendmsg(pair[0], []byte{0}, unix.UnixRights(some...), nil, unix.MSG_DONTWAIT); err != nil {
			return nil, errors.Join(fmt.Errorf("packing %d sockets: %w", len(sockets), err), unix.Close(pair[1]))
		}
	}
	return os.NewFile(uintptr(pair[1]), "fdpack"), nil
}

// Unpack returns the contents of a file from Pack, and closes it. metadata is nil if it was already unpacked.
func Unpack(packed *os.File) (metadata []byte, sockets []int, err error) {
	defer packed.Close()
	control := make([]byte, unix.CmsgSpace(4*maxFDsPerMessage))
	for {
		n, size, flags, _, err := unix.Recvmsg(int(packed.Fd()), []byte{0}, control, unix.MSG_DONTWAIT|osdep.MsgCmsgCloexec)
		if err != nil {
			return nil, sockets, fmt.Errorf("receiving the sockets of the previous run: %w", err)
		}
		if n == 0 {
			break
		}
		messages, _ := unix.ParseSocketControlMessage(control[:size])
		for _, m := range messages {
			fds, _ := unix.ParseUnixRights(&m)
			sockets = append(sockets, fds...)
		}
		if flags&unix.MSG_CTRUNC != 0 {
			return nil, sockets, errors.New("the previous run handed over more sockets than the open file limit allows")
		}
	}
	if len(sockets) == 0 {
		return nil, nil, nil
	}
	written := os.NewFile(uintptr(sockets[0]), "note")
	defer written.Close()
	metadata, err = io.ReadAll(io.NewSectionReader(written, 0, 1<<62))
	return metadata, sockets[1:], err
}
