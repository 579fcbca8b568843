package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

// checkPlatform refuses the commands that run a daemon or act on the local host, unless goos is Linux.
func checkPlatform(cmd *cobra.Command, goos string) error {
	name := cmdutil.Name(cmd)
	local := cmd.GroupID == "daemon" || strings.HasPrefix(name, "lab ") ||
		name == "join" || name == "preflight" || name == "drill act" || name == "notify test"
	if local && goos != "linux" {
		return errors.New("this command needs Linux; run it on a Linux host")
	}
	return nil
}
