// Command typecheck checks that packages compile for another operating system, in seconds and without compiling them.
//
//	typecheck ROOT GOOS PACKAGE...
package main

import (
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: typecheck ROOT GOOS PACKAGE...")
		os.Exit(64)
	}
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax &^ packages.NeedTypesInfo, // from source, so nothing is compiled
		Dir:  os.Args[1],
		Env:  append(os.Environ(), "GOOS="+os.Args[2], "CGO_ENABLED=0"),
	}, os.Args[3:]...)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if err != nil || packages.PrintErrors(loaded) > 0 {
		os.Exit(1)
	}
}
