package main

import (
	"context"
	"os/user"
)

// who gave the command.
func who(context.Context) string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}
