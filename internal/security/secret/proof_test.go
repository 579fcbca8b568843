package secret

import "testing"

func TestProofFollowsAKeyRotation(t *testing.T) {
	old, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	both, err := old.Renewed()
	if err != nil {
		t.Fatal(err)
	}
	renewed := both.For(both.Newest()).Alone()
	node, err := old.OfNode("n1")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		coordinator Key
		proof       string
		want        bool
	}{
		"the same key":             {old, old.Proof("shop"), true},
		"the caller is ahead":      {old, both.Proof("shop"), true},
		"the coordinator is ahead": {both, old.Proof("shop"), true},
		"the caller has both keys": {renewed, both.Proof("shop"), true},
		"a dropped key":            {renewed, old.Proof("shop"), false},
		"another fleet":            {old, old.Proof("other"), false},
		"a node key":               {old, node.Proof("shop"), false},
		"the public key":           {old, old.Recipient(), false},
		"empty parts":              {old, ".", false},
		"no keys":                  {Key{}, Key{}.Proof("shop"), false},
	} {
		if got := c.coordinator.Accepts("shop", c.proof); got != c.want {
			t.Errorf("%s: accepted is %t, want %t", name, got, c.want)
		}
	}
}
