package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// ReadPasswordFile reads a password from a file that only its owner can access. Trailing newlines
// are removed. Trailing spaces are an error: they could be part of a password that Redis
// configuration files cannot store.
func ReadPasswordFile(path string) (Password, error) { return Files(nil).Password(path) }

// Files reads a user-supplied file by path. A nil Files reads local files.
type Files func(path string) ([]byte, error)

// Password is like ReadPasswordFile, but reads the file through read.
func (read Files) Password(path string) (Password, error) {
	if read == nil {
		read = ReadPrivate
	}
	b, err := read(path)
	if errors.Is(err, fs.ErrNotExist) && !strings.Contains(path, "/") { // omit the path: it may be the password
		return Password{}, errors.New("password file not found; specify a file that contains the password, not the password itself")
	}
	if err != nil {
		return Password{}, fmt.Errorf("password file: %w", err)
	}
	b = bytes.TrimRight(b, "\r\n")
	if text := bytes.TrimRight(b, " \t\r\n"); len(text) > 0 && len(text) < len(b) {
		return Password{}, fmt.Errorf("password file %s: the password ends with whitespace, which is not allowed; remove it", path)
	}
	if bytes.ContainsAny(b, "\r\n") {
		return Password{}, fmt.Errorf("password file %s contains more than one line; keep only the password", path)
	}
	p, err := NewPassword(string(b))
	if err != nil {
		return Password{}, fmt.Errorf("password file %s: %w", path, err)
	}
	return p, nil
}

// maxFile limits the size of a secret file, in case the path names a device or a disk image by
// mistake.
const maxFile = 64 << 10

// ReadPrivate reads a key, token or password file, which must be accessible only to its owner.
// Errors never include the file's content.
func ReadPrivate(path string) ([]byte, error) {
	return textfile.ReadRegular(path, maxFile, func(info fs.FileInfo) error {
		if mode := info.Mode().Perm(); mode&0o077 != 0 && !isMountedSecret(info) {
			return fmt.Errorf("%s can be read by others (mode %04o): chmod 600 %s", path, mode, escape.Shell(path))
		}
		return nil
	})
}

// isMountedSecret reports whether the file was provided to this process by systemd (LoadCredential=) or the kubelet:
// owned by root with mode 0440. Under systemd the group is root, and its bits reflect an ACL entry for the unit's user.
// In a pod it is the fsGroup.
func isMountedSecret(info fs.FileInfo) bool {
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid != 0 || info.Mode().Perm() != 0o440 {
		return false
	}
	groups, _ := syscall.Getgroups() // on failure, the file is refused
	return slices.Contains(append(groups, 0, syscall.Getegid()), int(owner.Gid))
}
