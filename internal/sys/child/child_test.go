package child

import (
	"os/exec"
	"runtime"
	"sync"
	"testing"
)

func TestChildSurvivesTheEndOfOtherThreads(t *testing.T) {
	for range 5 { // the main thread never ends, and may start one of them
		cmd, exited := exec.CommandContext(t.Context(), "cat"), make(chan error, 1)
		input, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := Start(cmd, func(err error) { exited <- err }); err != nil {
			t.Fatal(err)
		}
		var threads sync.WaitGroup
		for range 100 {
			threads.Go(runtime.LockOSThread)
		}
		threads.Wait()
		_ = input.Close()
		if err := <-exited; err != nil {
			t.Fatal(err)
		}
	}
}
