package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
	"github.com/redfleet/redfleet/internal/text"
)

// describeParams returns the API parameters of a request: its arguments, and its flags that are not local.
func describeParams(cmd *cobra.Command, call *invocation) (params []api.Param) {
	for _, a := range call.params.Args {
		params = append(params, api.Param{Name: a.Name, Help: strings.ToUpper(a.Name) + " argument of: " + cmd.Use, Type: "string",
			Arg: true, File: a.File, List: a.List, Required: !a.Optional})
	}
	types := map[string]string{"bool": "boolean", "int": "integer", "intSlice": "integer"}
	call.flags.VisitAll(func(f *pflag.Flag) {
		if _, help := pflag.UnquoteUsage(f); !param.IsLocal(f) {
			params = append(params, api.Param{Name: f.Name, Help: help, Type: cmp.Or(types[f.Value.Type()], "string"),
				List: param.IsList(f), File: param.IsFile(f)})
		}
	})
	return params
}

// Coordinator is what a coordinator contributes to an API call. No API command reveals a password.
type Coordinator struct {
	Name, KeyFile string
	// Consul is its own client, which is used only for the audit log and to read the CA certificate.
	Consul *consul.Client
}

// APICommands returns the commands that the API serves, with their handlers.
func (app *App) APICommands(host Coordinator) (all []api.Command) {
	for _, role := range rbac.Commands() {
		for _, c := range app.commands {
			if v := c.endpoint; v.Name == role.Name {
				v.Handle = func(ctx context.Context, call api.Call) api.End {
					return End(c.serve(ctx, host, call), v.Name, call.Fleet)
				}
				all = append(all, v)
			}
		}
	}
	return all
}

// serve runs an API call with the caller's token and files.
func (c *command) serve(ctx context.Context, host Coordinator, from api.Call) error {
	call := c.bind(pflag.NewFlagSet("", pflag.ContinueOnError))
	var args []string
	for _, p := range c.endpoint.Params {
		for _, value := range from.Values[p.Name] {
			if p.Type == "boolean" {
				value = cmp.Or(value, "true")
			}
			if p.Arg {
				args = append(args, value)
			} else if err := call.flags.Set(p.Name, value); err != nil {
				return admin.Usagef("%w; see: redfleet %s --help", err, c.endpoint.Name)
			}
		}
	}
	if err := call.params.Complete(args); err != nil {
		return admin.Usagef("%w; usage: redfleet %s%s [flags]", err, c.endpoint.Name, strings.TrimPrefix(c.cobra.Use, c.cobra.Name()))
	}
	channel := strings.Replace(from.Via, "page", "web UI", 1)
	client := &admin.Client{
		Target: admin.Fleet{Name: from.Fleet, Client: from.Client, KeyFile: host.KeyFile},
		Files:  sentFiles(from.Files),
		Caller: admin.Caller{Name: cmp.Or(from.Holder.Name, from.Holder.Accessor, channel+" at "+from.From),
			From: from.From, Via: from.Via, Args: auditArgs(call.flags, args),
			Remote: &admin.Remote{Holder: from.Holder, Coordinator: host.Name, Consul: host.Consul, Snapshot: from.Snapshot}},
		EnginePaths: EnginePaths(),
	}
	from.Out, from.Err = terminal.NewWriter(from.Out), terminal.NewWriter(from.Err)
	t := &Terminal{In: from.In, Out: from.Out, Err: from.Err, Format: call.format, render: call.render}
	if from.Streamed || !call.format.JSON() || !call.prompts() && !c.TextInAPI {
		if err := c.checkFormat(call); err != nil {
			return err
		}
		return t.finish(call.run(ctx, client, t))
	}
	// The response to a request that needs confirmation contains the preview and the prompt as text.
	t.Out, t.Format = from.Err, "table"
	result, err := call.run(ctx, client, t)
	if err == nil || !call.prompts() {
		t.Out, t.Format = from.Out, call.format
	}
	return t.finish(result, err)
}

// sentFiles returns a reader for the files of an API call.
func sentFiles(files map[string]string) secret.Files {
	return func(name string) ([]byte, error) {
		content, sent := files[name]
		if !sent { // do not echo the name: it may be the password or spec itself
			return nil, fmt.Errorf(`the request refers to a file that is not among its %s; a coordinator does not read local files, so send the content under that name in "files"`, text.Count(len(files), "file"))
		}
		if len(content) > textfile.MaxSize {
			return nil, fmt.Errorf("%s is larger than the limit of %d bytes", name, textfile.MaxSize)
		}
		return []byte(strings.TrimPrefix(content, "\ufeff")), nil
	}
}

// End converts a command's error to its result for the terminal or the API.
func End(err error, command, fleetName string) api.End {
	if err == nil {
		return api.End{}
	}
	e := admin.Explain(err, command, fleetName)
	return api.End{Exit: e.Code, Error: e.Error(), Do: e.Next, Denied: errors.Is(err, consul.ErrDenied)}
}
