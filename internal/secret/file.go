package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/textfile"
)

// ReadPasswordFile reads a password that an operator put into a file. Newlines at
// the end are no part of it; a blank there can be one, of a password that no file of
// Redis would carry, so it is refused. The file must be its owner's alone.
func ReadPasswordFile(path string) (Password, error) { return Files(nil).Password(path) }

// Files gives the content of files that somebody names; nil for those of this machine.
type Files func(path string) ([]byte, error)

// Password is ReadPasswordFile for one of them.
func (read Files) Password(path string) (Password, error) {
	if read == nil {
		read = ReadPrivate
	}
	b, err := read(path)
	if errors.Is(err, fs.ErrNotExist) && !strings.Contains(path, "/") { // not repeated: it may be the password
		return Password{}, errors.New("password file: there is none of this name here; name a file that holds the password, and not the password itself")
	}
	if err != nil {
		return Password{}, fmt.Errorf("password file: %w", err)
	}
	b = bytes.TrimRight(b, "\r\n")
	if text := bytes.TrimRight(b, " \t\r\n"); len(text) > 0 && len(text) < len(b) {
		return Password{}, fmt.Errorf("password file %s: the password ends with a blank, which no password can hold here; take it out", path)
	}
	if bytes.ContainsAny(b, "\r\n") {
		return Password{}, fmt.Errorf("password file %s holds more than one line; keep the password alone", path)
	}
	p, err := NewPassword(string(b))
	if err != nil {
		return Password{}, fmt.Errorf("password file %s: %w", path, err)
	}
	return p, nil
}

// maxFile is more than any file here needs, and keeps a wrong path (a device, a
// disk image) out of memory.
const maxFile = 64 << 10

// ReadPrivate reads a file with a secret, which only its owner may read: a key, a token,
// a password. No error holds any of its content.
func ReadPrivate(path string) ([]byte, error) {
	return textfile.ReadRegular(path, maxFile, func(info fs.FileInfo) error {
		if mode := info.Mode().Perm(); mode&0o077 != 0 && !handedOver(info) {
			return fmt.Errorf("%s can be read by others (mode %04o): chmod 600 %s", path, mode, path)
		}
		return nil
	})
}

// handedOver: the file is as systemd hands a secret to a unit (LoadCredential=):
// root's, mode 0440, with an access list for the unit's own user, whose entry
// shows as the group's. It is then for that user and for root alone.
func handedOver(info fs.FileInfo) bool {
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && owner.Uid == 0 && owner.Gid == 0 && info.Mode().Perm() == 0o440
}
