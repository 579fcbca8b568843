package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/renameio/v2"
)

// GitIgnore, in GitIgnoreFile, keeps the secrets of a fleet directory out of Git.
const (
	GitIgnoreFile = ".gitignore"
	GitIgnore     = "/fleet.key*\n/tokens/\n/consul/\n/env\n*.before-pull-*\n"
)

// SecretsDir is the subdirectory for the files that the daemons' settings in hosts.toml name.
const SecretsDir = "secrets"

// otherSecrets matches SecretsDir, and the node keys, proxy keys and tokens that the Ansible role and other commands add.
const otherSecrets = "/keys/\n/*.key\n/*.token\n/" + SecretsDir + "/\n"

// patternSyntax matches the characters that have a meaning in a pattern.
var patternSyntax = regexp.MustCompile(`[*?[\\ ]`)

// IgnoreSecrets creates dir and adds the missing patterns to its GitIgnoreFile. Call it before writing a secret there.
// The patterns are inserted first, so that the user's own exceptions take precedence. files lists further secrets,
// relative to dir.
func IgnoreSecrets(dir string, files ...string) (Outcome, error) {
	patterns := strings.Fields(GitIgnore + otherSecrets)
	for _, file := range files {
		if !strings.HasPrefix(file, SecretsDir+"/") {
			patterns = append(patterns, "/"+patternSyntax.ReplaceAllString(file, `\$0`))
		}
	}
	path := filepath.Join(dir, GitIgnoreFile)
	old, err := os.ReadFile(path) //nolint:gosec // below the operator's directory
	if errors.Is(err, fs.ErrNotExist) {
		return writeNew(path, []byte(strings.Join(patterns, "\n")+"\n"), 0o644)
	}
	text := strings.TrimPrefix(string(old), "\uFEFF") // Git skips a byte order mark only at the start
	present := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	missing := slices.DeleteFunc(patterns, func(pattern string) bool {
		return slices.Contains(present, pattern)
	})
	if err == nil && len(missing) > 0 {
		err = renameio.WriteFile(path, []byte(strings.Join(missing, "\n")+"\n"+text), 0o644)
	}
	if err != nil {
		return Outcome{}, fmt.Errorf("cannot keep the fleet's secrets out of Git: %w", err)
	}
	return Outcome{Path: path, Extended: len(missing) > 0}, nil
}
