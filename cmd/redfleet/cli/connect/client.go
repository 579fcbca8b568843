package connect

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/connect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

// execClient replaces this process with the engine's client. It returns only on failure.
func execClient(l connect.Login, extra []string) error {
	program, err := findClient(l.Engine)
	if err != nil {
		return err
	}
	args := []string{program, "-h", l.Addr.Host, "-p", strconv.Itoa(l.Addr.Port)}
	if l.Cluster {
		args = append(args, "-c")
	}
	// valkey-cli prefers its own variable to that of Redis, and from 9.2 on would log in as VALKEYCLI_USER.
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == "REDISCLI_AUTH" || name == "VALKEYCLI_AUTH" || name == "VALKEYCLI_USER"
	})
	if l.Password != nil { // the one exception to the promise secrets-stay-secret
		if env = append(env, "REDISCLI_AUTH="+l.Password.Reveal()); l.User != "" {
			args = append(args, "--user", l.User) // redis-cli has no variable or file for it
		}
	}
	if l.TLS != nil {
		args = append(args, "--tls")
		for _, file := range [][2]string{{"--cacert", l.TLS.CA}, {"--cert", l.TLS.Certificate}, {"--key", l.TLS.Key}} {
			if file[1] == "" {
				continue
			}
			path, err := inheritedPipe(file[1])
			if err != nil {
				return fmt.Errorf("cannot pass the certificate to %s: %w", program, err)
			}
			args = append(args, file[0], path)
		}
	}
	return fmt.Errorf("cannot run %s: %w", program, syscall.Exec(program, append(args, extra...), env))
}

// findClient returns the path of the engine's client, or else of the other engine's. If PATH has neither, it
// tries the directory of the server in agent.toml.
func findClient(engine string) (string, error) {
	names := []string{engine + "-cli", "redis-cli", "valkey-cli"}
	if server := cmdutil.EnginePaths().Server(engine); server != "" {
		names = append(names, filepath.Join(filepath.Dir(server), names[0]))
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", &admin.Error{Code: admin.ExitFailed, Err: errors.New("neither redis-cli nor valkey-cli is in PATH"),
		Next: "install one; on Debian and Ubuntu: apt install " + engine + "-tools"}
}

// inheritedPipe returns a path from which the next program of this process can read text once. The clients load their
// TLS files only once, even if they reconnect.
func inheritedPipe(text string) (string, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer r.Close()
	defer w.Close()
	_ = w.SetWriteDeadline(time.Now().Add(time.Second)) // nothing reads yet, so a full pipe would block forever
	if _, err := w.WriteString(text); err != nil {
		return "", err
	}
	fd, err := syscall.Dup(int(r.Fd())) // unlike r, the copy stays open across exec
	return "/dev/fd/" + strconv.Itoa(fd), err
}
