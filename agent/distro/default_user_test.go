package distro

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// TestSurveyRestrictedDefault checks that ACL rules and disabled commands both become rules.
func TestSurveyRestrictedDefault(t *testing.T) {
	key, _ := secret.GenerateKey()
	lines := "user default on >x ~* &* +@all -flushall\nuser app on >y ~* +@all\nrename-command KEYS \"\"\n"
	found := surveyUnits(t, key, manualInstance(t, pkitest.Root(t), lines, ""))[0]
	var got []string
	for _, u := range found.Users {
		got = append(got, u.Name+" "+strings.Join(u.Commands, " "))
	}
	if len(found.Refused) > 0 || !fleet.SameRules(got, []string{"app +@all -keys", "default +@all -flushall -keys"}) {
		t.Errorf("found %q, refused %q", got, found.Refused)
	}
}

func TestSurveyRestrictedDefaultRefused(t *testing.T) {
	key, _ := secret.GenerateKey()
	root := pkitest.Root(t)
	for lines, want := range map[string]string{
		`rename-command CONFIG ""`:             `Clients can then run the command, until you add "-config"`,
		"rename-command CONFIG hidden":         "Clients that use the new name must switch",
		"rename-command KEYS hidden":           `change that name to ""`,
		`rename-command DEL ""`:                "loads its AOF",
		"user default on >x ~* &* +@all -role": "`ACL SETUSER default +role`",
		"user default on >x ~cart:* &* +@all":  "default is restricted, or",
	} {
		got := strings.Join(surveyUnits(t, key, manualInstance(t, root, "requirepass x\n"+lines+"\n", ""))[0].Refused, "; ")
		if !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("%s: %q, want %q", lines, got, want)
		}
	}
}
