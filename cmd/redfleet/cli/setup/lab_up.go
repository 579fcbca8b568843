package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

func newLabUp() *cobra.Command {
	var flags labFlags
	var out cmdutil.Format
	var asked lab.Plan
	var downAfter, timeout time.Duration
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Start the lab and wait until it is verified",
		Long: `Starts a lab and waits until verify passes. The lab keeps running after you close the shell.
A running lab is only verified, and a stopped lab resumes with its existing data.
After a host reboot, the lab has the groups saved by the last lab up or lab down --keep-data.`,
		Example: `  redfleet lab up
  redfleet lab up --proxy                      # one address that always routes to the master
  redfleet lab up --tls                        # require TLS for the group
  redfleet lab up --nodes 5 --sentinels 5 --coordinators 2
  redfleet lab up --topology replication --dir /tmp/replicas
  redfleet lab up --topology cluster --nodes 6
  redfleet lab up --topology cluster --nodes 3 --instances 2
  redfleet lab up --consul 127.0.0.1:8500      # a real Consul instead of the built-in substitute
  CONSUL_CACERT=ca.pem redfleet lab up --consul https://127.0.0.1:8501`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, err := flags.options(cmd)
			if err != nil {
				return err
			}
			if err := rejectZeroCounts(cmd, asked.Topology); err != nil {
				return err
			}
			asked.DownAfter = fleet.Duration(downAfter)
			if err := resolveLabPlan(&asked); err != nil {
				return err
			}
			lastAdvance := o.LastAdvance
			if cmd.Flags().Changed("timeout") {
				lastAdvance = func(context.Context) time.Time { return time.Time{} }
			}
			ctx, cancel := ctxtime.WithIdleTimeout(cmd.Context(), timeout, lastAdvance)
			defer cancel()
			result, err := lab.Up(ctx, o, asked)
			if errors.Is(err, lab.ErrNotVerified) {
				return admin.WithCode(admin.ExitUnreachable, err)
			}
			if err != nil {
				return err
			}
			return out.Print(cmd, newLabUpDocument(result), func(w io.Writer) error {
				return printLab(w, result)
			})
		},
	}
	flags.flags(cmd)
	out.AddFlag(cmd)
	f := cmd.Flags()
	f.IntVar(&asked.Nodes, "nodes", 0, "number of nodes (default 3)")
	f.IntVar(&asked.Sentinels, "sentinels", 0, "number of nodes that run a sentinel (default 3)")
	f.IntVar(&asked.Coordinators, "coordinators", 0, "number of coordinators (default 1)")
	f.BoolVar(&asked.Proxy, "proxy", false, "run a proxy on each of the first three nodes; also works on a running lab")
	f.BoolVar(&asked.Secure, "tls", false, `create the group with tls = "on": clients, replicas and sentinels must use TLS`)
	f.StringVar((*string)(&asked.Topology), "topology", "", "sentinel, replication or cluster (default sentinel)")
	f.IntVar(&asked.Instances, "instances", 0, "number of cluster instances per node (default 1, or 2 with fewer than 6 nodes)")
	f.IntVar(&asked.Shards, "shards", 0, "number of cluster shards, each with one replica (default: half the number of instances)")
	f.StringVar(&asked.Consul, "consul", "", "`ADDRESS` of a real Consul to use instead of the built-in substitute")
	f.StringVar(&asked.TokenFile, "token-file", "", "`FILE` with the ACL token for --consul")
	param.DurationVar(f, &downAfter, "down-after", 0,
		"time before Sentinel or the cluster considers an unresponsive master down (default 5s)")
	f.StringVar(&asked.RedisServer, "redis-server", "", "`PATH` of redis-server or valkey-server (default: redis-server in PATH); a "+
		"stopped lab can switch to another binary of the same engine")
	f.StringVar(&asked.Net, "net", "", "first three octets of the loopback addresses, for a second lab (default 127.0.0)")
	param.DurationVar(f, &timeout, "timeout", time.Minute, "maximum time to wait; the lab keeps running after a timeout")
	cmdutil.Choices(cmd, "topology", fleet.Topologies())
	return cmd
}

// resolveLabPlan makes the paths absolute, and adds the environment's TLS settings for a real Consul.
func resolveLabPlan(asked *lab.Plan) (err error) {
	for _, path := range []*string{&asked.RedisServer, &asked.TokenFile} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(textfile.Path(*path)); err != nil {
			return err
		}
	}
	if asked.Consul == "" {
		return nil
	}
	if asked.Consul, err = consul.Address(asked.Consul); err != nil {
		return admin.WithCode(admin.ExitUsage, err)
	}
	env, err := consul.ReadEnvironment()
	asked.TLS = env.TLS
	return err
}

// rejectZeroCounts rejects an explicit count below 1, because package lab treats 0 as unset. It allows
// --sentinels 0 for topologies without sentinels.
func rejectZeroCounts(cmd *cobra.Command, asked fleet.Topology) error {
	for _, name := range []string{"nodes", "sentinels", "coordinators", "instances", "shards"} {
		n, err := cmd.Flags().GetInt(name)
		if err != nil {
			return err
		}
		meant := name == "sentinels" && n == 0 && !topology.Has(asked, fleet.KindSentinel)
		if n < 1 && cmd.Flags().Changed(name) && !meant {
			return admin.Usagef("--%s %d: must be at least 1; omit the flag to use the default", name, n)
		}
	}
	return nil
}

// LabUpDocument is the JSON of `lab up`; docs/reference/json.md describes it.
type LabUpDocument struct {
	// Dir is the lab directory. Env is the environment file to source. Fleet and Group are `lab` and `main`.
	Dir   string `json:"dir"`
	Env   string `json:"env"`
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Consul is the address of its HTTP API. Page is the URL of the first coordinator's web UI, and AdminPage adds the
	// proof of the fleet key. Started is true if any process was started. TookS is the seconds from then until `verify`
	// passed, otherwise 0. Proxies is present with `--proxy`.
	Consul    string             `json:"consul"`
	Page      string             `json:"page"`
	AdminPage string             `json:"admin_page"`
	Started   bool               `json:"started"`
	TookS     float64            `json:"took_s"`
	Status    fleetstatus.Status `json:"status"`
	Proxies   []lab.Proxy        `json:"proxies,omitempty"`
}

func newLabUpDocument(r lab.Result) LabUpDocument {
	return LabUpDocument{
		Dir: r.Lab.Dir, Env: r.Lab.EnvFile(), Fleet: lab.Fleet, Group: lab.Group, Consul: r.Lab.ConsulAddr(), Page: r.Lab.WebURL(),
		AdminPage: r.AdminURL, Started: r.Took > 0, TookS: r.Took.Seconds(), Status: r.Status, Proxies: r.Lab.Plan.Proxies(),
	}
}

// printLab shows what came up and what to try next.
func printLab(w io.Writer, r lab.Result) error {
	s := cmdutil.Style(w)
	head := "the lab is already running and verified"
	if r.Took > 0 {
		head = fmt.Sprintf("the lab is up and verified, %.2f s after its first process started", r.Took.Seconds())
	}
	if _, err := fmt.Fprintf(w, "%s\n\n", head); err != nil {
		return err
	}
	if err := view.Status(w, r.Status, s); err != nil {
		return err
	}
	if all := r.Lab.Plan.Proxies(); len(all) > 0 {
		if _, err := fmt.Fprintf(w, "\nconnect to %s, which always routes to the master; %s reads from replicas\n", all[0].Address, all[0].ReadAddress); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "\nweb UI: %s\n\n%s\n", r.AdminURL, view.Hints(hints(r), s))
	return err
}

// hints returns commands that can be run as printed from the current directory.
func hints(r lab.Result) []view.Hint {
	me := escape.Shell(os.Args[0])
	inDir := ""
	if dir, err := filepath.Abs(".lab"); err != nil || dir != r.Lab.Dir {
		inDir = " --dir " + escape.Shell(relativePath(r.Lab.Dir))
	}
	victim := "n1"
	list := []view.Hint{{Command: ". " + escape.Shell(relativePath(r.Lab.EnvFile())), What: "point redfleet commands at this lab"}}
	cli := "redis-cli"
	if t := r.Status.Groups[0].TLS; t != nil && t.Stage == fleet.TLSOn {
		dir := escape.Shell(relativePath(filepath.Join(r.Lab.Dir, "me")))
		cli += fmt.Sprintf(" --tls --cacert %s/ca.pem --cert %[1]s/cert.pem --key %[1]s/key.pem", dir)
		list = append(list, view.Hint{Command: me + " tls issue " + lab.Group + " me --wait --out " + dir, What: "issue a client certificate"})
	}
	if m := r.Status.Groups[0].Master; m != nil {
		victim = m.Node
		list = append(list,
			view.Hint{Command: me + " credentials show " + lab.Group, What: "show the password for the commands below"},
			view.Hint{Command: cli + fmt.Sprintf(" -h %s --askpass info replication", m.Addr.Host), What: "query the master"})
	}
	if all := r.Status.Groups[0].Shards; len(all) > 0 && all[0].Master != nil {
		m := all[0].Master
		victim = m.Node
		list = append(list,
			view.Hint{Command: me + " credentials show " + lab.Group, What: "show the password for the commands below"},
			view.Hint{Command: cli + fmt.Sprintf(" -c -h %s -p %d --askpass set hello world", m.Addr.Host, m.Addr.Port), What: "write a key to its shard"})
	}
	if all := r.Lab.Plan.Proxies(); len(all) > 0 {
		at := all[0].Address
		list = append(list, view.Hint{Command: cli + fmt.Sprintf(" -h %s -p %d --askpass set hello world", at.Host, at.Port), What: "write through a proxy"})
	}
	for _, s := range r.Status.Groups[0].Sentinels {
		list = append(list, view.Hint{
			Command: cli + fmt.Sprintf(" -h %s -p %d --askpass sentinel masters", s.Addr.Host, s.Addr.Port), What: "query a sentinel"})
		break
	}
	return append(list,
		view.Hint{Command: me + " status --watch", What: "watch from a second shell"},
		view.Hint{Command: me + " lab kill " + victim + inDir, What: "kill the master's node; restart it with lab start " + victim + inDir},
		view.Hint{Command: me + " lab down" + inDir, What: "stop and delete the lab"})
}

// relativePath makes path relative if it is under the current directory.
func relativePath(path string) string {
	here, err := os.Getwd()
	if err != nil {
		return path
	}
	rel, err := filepath.Rel(here, path)
	if err != nil || strings.HasPrefix(rel, "..") {
		return path
	}
	if !strings.HasPrefix(rel, ".") {
		return "./" + rel
	}
	return rel
}
