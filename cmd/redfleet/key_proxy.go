package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newKeyProxy() *cobra.Command {
	var conn connection
	var out output
	var groups []string
	cmd := &cobra.Command{
		Use:   "proxy FILE",
		Short: "Generate the key that a proxy needs for groups with TLS or named users",
		Long: `A proxy uses this key to create its certificates for servers and clients, and to log in as its own user. The key
decrypts no other password.

It covers all current and future groups, unless you limit it with --group. Any number of proxies can share it.
The fleet is not changed.`,
		Example: `  redfleet key proxy proxy.key
  redfleet key proxy app1.key --group sessions`,
		Args: args("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if i := slices.IndexFunc(groups, func(group string) bool { return !fleet.ValidName(group) }); i >= 0 {
				return usagef("%q is not a valid group name; use lower-case letters, digits and hyphens", groups[i])
			}
			e, err := conn.edit(cmd, "")
			if err != nil {
				return err
			}
			defer e.client.Close()
			key, err := fleetsKey(cmd, e)
			if err == nil {
				key, err = join.ProxyKey(key, e.name, groups)
			}
			if err != nil {
				return err
			}
			written, err := writeDerived(key, args[0])
			if err != nil {
				return err
			}
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), written)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is the key of a %s; copy it to each such proxy host and run:\n"+
				"  install -m 600 %[1]s /etc/redfleet/proxy.key && systemctl try-restart redfleet-proxy\n"+
				"or, for a new proxy: redfleet join --proxy --proxy-key %[1]s\n",
				args[0], strings.Replace(key.Machine(), ":", "", 1))
			return err
		},
	}
	conn.flags(cmd)
	conn.keyFlag(cmd)
	out.flag(cmd)
	cmd.Flags().StringSliceVar(&groups, "group", nil, "`NAME` of a group that the key covers; repeatable (default: all)")
	return cmd
}
