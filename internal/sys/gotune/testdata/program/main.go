// Command program prints the settings after gotune.Apply. It reads the timer slack on an older
// thread.
package main

import (
	"fmt"
	"log"
	"runtime"
	"syscall"

	"github.com/redfleet/redfleet/internal/sys/gotune"
)

func main() {
	turn, slack := make(chan struct{}), make(chan uintptr)
	go func() {
		runtime.LockOSThread()
		turn <- struct{}{}
		<-turn
		ns, _, _ := syscall.Syscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
		slack <- ns
	}()
	<-turn
	if err := gotune.Apply(); err != nil {
		log.Fatal(err)
	}
	turn <- struct{}{}
	fmt.Printf("procs=%d slack=%d", runtime.GOMAXPROCS(0), <-slack)
}
