package osdep

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// These are used by commands that start a temporary server, such as apply and restore.

func TotalMemory() int64 {
	bytes, _ := unix.SysctlUint64("hw.memsize") // always present
	return int64(bytes)
}

func RenameNoReplace(fromDir int, from string, toDir int, to string) error {
	return unix.RenameatxNp(fromDir, from, toDir, to, unix.RENAME_EXCL)
}

func BlockSize(fs *unix.Statfs_t) int64       { return int64(fs.Bsize) }
func ChangeTime(st *syscall.Stat_t) time.Time { return time.Unix(st.Ctimespec.Unix()) }
func ShortPath(dir *os.File) string           { return dir.Name() }

// These are precautions that macOS does not offer. Their callers continue without them.

func SignalOnParentExit(*syscall.SysProcAttr, syscall.Signal) {}
func LimitMemory(int, uint64) error                           { return errors.ErrUnsupported }
func ScheduleWhenIdle() error                                 { return errors.ErrUnsupported }

// These are used only by commands that refuse to run on macOS.

const SockCloexec, MsgCmsgCloexec, OTmpfile, PidfdNonblock, MountReadOnly, Tmpfs, Ramfs = 0, 0, 0, 0, 0, 0, 0

func SinceLastAck(int) (time.Duration, bool)   { return 0, false }
func AwaitExit(int)                            {}
func PidfdOpen(int, int) (int, error)          { return -1, errors.ErrUnsupported }
func PidfdSignal(int, syscall.Signal) error    { return errors.ErrUnsupported }
func AdoptOrphans() error                      { return errors.ErrUnsupported }
func TimerSlack() (time.Duration, error)       { return 0, errors.ErrUnsupported }
func SetTimerSlack(time.Duration) error        { return errors.ErrUnsupported }
func SetProcessTimerSlack(time.Duration) error { return errors.ErrUnsupported }
func EnterMountNamespace(int) error            { return errors.ErrUnsupported }
func MemfdCreate(string) (int, error)          { return -1, errors.ErrUnsupported }
func FreeBind(int) error                       { return errors.ErrUnsupported }
func FilterDatagrams(int, [4]byte) error       { return errors.ErrUnsupported }
