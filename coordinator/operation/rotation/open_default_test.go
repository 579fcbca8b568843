package rotation_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClosingAnOpenGroup checks that the new password exists only once no server would show it to every client.
func TestClosingAnOpenGroup(t *testing.T) {
	f, _ := withUsers(t)
	sec := f.secrets["main"]
	sec.Users = &fleet.Users{Open: fleet.DefaultOpen}
	f.secrets["main"] = sec
	f.rest(f.rotate(0), fleet.OperationDone, "which also replaces the password; nothing was changed")

	f.apply(nil)
	var stages []fleet.Openness
	for range 30 {
		f.step()
		now := f.secrets["main"]
		if len(stages) == 0 || stages[len(stages)-1] != now.Users.Open {
			stages = append(stages, now.Users.Open)
		}
		if now.Users.Open != "" && now.Second() != "" {
			t.Fatalf("a second password exists at the stage %q", now.Users.Open)
		}
	}
	if now := f.secrets["main"]; len(stages) != 3 || now.Sealed == sec.Sealed || now.Second() != "" || !f.Done() {
		t.Errorf("after the stages %q, the secret is %+v", stages, now)
	}
}
