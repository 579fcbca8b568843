package osdep

import (
	"encoding/binary"
	"errors"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Flags and file system types that macOS lacks.
const (
	SockCloexec    = unix.SOCK_CLOEXEC
	MsgCmsgCloexec = unix.MSG_CMSG_CLOEXEC
	OTmpfile       = unix.O_TMPFILE
	PidfdNonblock  = unix.PIDFD_NONBLOCK
	MountReadOnly  = unix.ST_RDONLY
	Tmpfs          = unix.TMPFS_MAGIC
	Ramfs          = unix.RAMFS_MAGIC
)

// TotalMemory returns the host's memory in bytes.
func TotalMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad address
	return int64(info.Totalram) * int64(info.Unit)
}

// BlockSize returns the unit of a file system's block counts.
func BlockSize(fs *unix.Statfs_t) int64 { return fs.Frsize }

// SinceLastAck returns how long ago the peer of an established TCP socket last acknowledged a segment. It reports false
// while any data is unacknowledged.
func SinceLastAck(fd int) (time.Duration, bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State != unix.BPF_TCP_ESTABLISHED || info.Unacked > 0 || info.Notsent_bytes > 0 {
		return 0, false
	}
	return time.Duration(info.Last_ack_recv) * time.Millisecond, true
}

// ChangeTime returns a file's ctime.
func ChangeTime(st *syscall.Stat_t) time.Time { return time.Unix(st.Ctim.Unix()) }

// ShortPath returns a path of an open directory that fits into a socket address.
func ShortPath(dir *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) }

// RenameNoReplace is renameat(2), but fails if the new name exists.
func RenameNoReplace(fromDir int, from string, toDir int, to string) error {
	return unix.Renameat2(fromDir, from, toDir, to, unix.RENAME_NOREPLACE)
}

// SignalOnParentExit makes the kernel send sig to the child when the thread that started it exits.
func SignalOnParentExit(child *syscall.SysProcAttr, sig syscall.Signal) { child.Pdeathsig = sig }

// LimitMemory limits the address space of a process.
func LimitMemory(pid int, bytes uint64) error {
	return unix.Prlimit(pid, unix.RLIMIT_AS, &unix.Rlimit{Cur: bytes, Max: bytes}, nil)
}

// ScheduleWhenIdle gives this thread the lowest CPU priority.
func ScheduleWhenIdle() error {
	return unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0)
}

// PidfdOpen is pidfd_open(2).
func PidfdOpen(pid, flags int) (int, error) { return unix.PidfdOpen(pid, flags) }

// PidfdSignal sends sig to the process of a pidfd.
func PidfdSignal(fd int, sig syscall.Signal) error { return unix.PidfdSendSignal(fd, sig, nil, 0) }

// AwaitExit waits until a child has exited, without reaping it.
func AwaitExit(pid int) {
	for errors.Is(unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
		continue
	}
}

// AdoptOrphans makes this process the parent of its orphaned descendants.
func AdoptOrphans() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// TimerSlack returns how long the kernel may extend a sleep of this thread.
func TimerSlack() (time.Duration, error) {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return time.Duration(slack), err
}

// SetTimerSlack sets the timer slack of this thread.
func SetTimerSlack(slack time.Duration) error {
	return unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0)
}

// SetProcessTimerSlack sets the timer slack of all threads. It fails in a cgo build.
func SetProcessTimerSlack(slack time.Duration) error {
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0); errno != 0 {
		return errno
	}
	return nil
}

// EnterMountNamespace moves this thread into the mount namespace that fd refers to.
func EnterMountNamespace(fd int) error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	return unix.Setns(fd, unix.CLONE_NEWNS)
}

// MemfdCreate creates a file in memory, which is closed on exec.
func MemfdCreate(name string) (int, error) { return unix.MemfdCreate(name, unix.MFD_CLOEXEC) }

// FreeBind allows a socket to bind an address that the host does not have.
func FreeBind(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1) }

// FilterDatagrams makes a socket drop the datagrams that do not start with prefix.
func FilterDatagrams(fd int, prefix [4]byte) error {
	program := [...]unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: binary.BigEndian.Uint32(prefix[:])},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 16},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}
