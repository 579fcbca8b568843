package maintain

import "testing"

func TestNext(t *testing.T) {
	for name, c := range map[string]struct {
		host Host
		want Step
	}{
		"never visited":             {Host{BootID: "a"}, StartCommand},
		"done in an earlier run":    {Host{BootID: "b", Attempt: "old", StartedIn: "a", Status: new(0)}, StartCommand},
		"an earlier command runs":   {Host{BootID: "a", Attempt: "old", StartedIn: "a", Running: true}, AwaitCommand},
		"succeeded":                 {Host{BootID: "a", Attempt: "this", StartedIn: "a", Status: new(0)}, OfferReboot},
		"failed":                    {Host{BootID: "a", Attempt: "this", StartedIn: "a", Status: new(1)}, CommandFailed},
		"stopped":                   {Host{BootID: "a", Attempt: "this", StartedIn: "a"}, CommandFailed},
		"crashed in the command":    {Host{BootID: "b", Attempt: "this", StartedIn: "a"}, CommandFailed},
		"failed, and then rebooted": {Host{BootID: "b", Attempt: "this", StartedIn: "a", Status: new(1)}, CommandFailed},
		"shutting down":             {Host{BootID: "a", Attempt: "this", StartedIn: "a", Status: new(0), ShuttingDown: true}, AwaitReboot},
		"rebooted":                  {Host{BootID: "b", Attempt: "this", StartedIn: "a", Status: new(0)}, ReturnToService},
	} {
		if got := c.host.Next("this"); got != c.want {
			t.Errorf("%s: step %d, want %d", name, got, c.want)
		}
	}
}
