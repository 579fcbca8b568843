package admin

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type progressLines struct {
	Unattended
	lines chan string
}

func (p progressLines) Progress(text string) { p.lines <- text }

func TestStepsAreRepeatedUntilOtherOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ui := progressLines{lines: make(chan string, 100)}
		s := new(Client).Begin("restore", ui)
		step := s.Steps()
		step("too brief to be shown")
		time.Sleep(time.Second)
		step("reading")
		time.Sleep(4500 * time.Millisecond)
		step("copied 5 keys")
		time.Sleep(time.Second)
		s.UI.Confirm(t.Context(), Question{})
		time.Sleep(time.Minute)
		step("waiting")
		s.Progressf("done")
		time.Sleep(time.Minute)
		step("after the last output")
		s.End(new(error))
		time.Sleep(time.Minute)
		close(ui.lines)
		var got []string
		for line := range ui.lines {
			got = append(got, line)
		}
		if want := []string{"reading (for 1s)", "reading (for 3s)", "copied 5 keys", "done"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
