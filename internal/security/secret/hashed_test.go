package secret

import (
	"slices"
	"strconv"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestHashed checks that the hashes of an adopted user survive encryption, and that no ordinary password passes for them.
func TestHashed(t *testing.T) {
	key, err := GenerateKey()
	errtest.Must(t, err)
	var hashes []string
	for n := range MaxHashes + 1 {
		sealed, err := Encrypt(key.Recipient(), Hashed(hashes...))
		errtest.Must(t, err)
		p, err := key.Decrypt(sealed, "")
		if slices.Sort(hashes); err != nil || !p.IsHashed() || !slices.Equal(p.Hashes(), hashes) || len(p.Split()) != n {
			t.Errorf("with %d hashes: %q, %v", n, p.Hashes(), err)
		}
		if _, err := NewPassword(p.Reveal()); err == nil {
			t.Errorf("%d hashes are a valid password", n)
		}
		hashes = append(hashes, Hash(strconv.Itoa(n)))
	}
	for _, text := range []string{"plain", Hash("x"), "redfleet-hashed:"} {
		if p, _ := NewPassword(text); p.IsHashed() || !slices.Equal(p.Hashes(), []string{Hash(text)}) {
			t.Errorf("the password %q gives %q", text, p.Hashes())
		}
	}
}

// TestSuccessorOfAHash checks that a proxy learns an adopted user's new password only with the old one.
func TestSuccessorOfAHash(t *testing.T) {
	next, _ := NewPassword("new")
	sealed := EncryptSuccessor(next, "proxy", Hashed(Hash("old")).Reveal())
	if got, ok := DecryptSuccessor(sealed, "proxy", "old"); !ok || got != "new" {
		t.Errorf("got %q, %t", got, ok)
	}
	if _, ok := DecryptSuccessor(sealed, "proxy", "other"); ok {
		t.Error("another password decrypts it")
	}
}
