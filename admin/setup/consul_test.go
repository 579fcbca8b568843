package setup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// readOnlyACL answers as Consul does for a token with acl = "read".
type readOnlyACL struct{ ACL }

func (readOnlyACL) FindToken(context.Context, string) (consul.Token, bool, error) {
	return consul.Token{Secret: "<hidden>"}, true, nil
}

func TestHiddenSecretIsNotWritten(t *testing.T) {
	g := Grant{File: filepath.Join(t.TempDir(), "token")}
	err := g.createToken(t.Context(), readOnlyACL{})
	if _, statErr := os.Stat(g.File); err == nil || statErr == nil {
		t.Errorf("got error %v and stat error %v, want a refusal and no file", err, statErr)
	}
}
