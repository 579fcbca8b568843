package distro

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/systemd"
)

// Units finds the units whose names match one of the patterns, as systemd.Units does.
type Units func(ctx context.Context, patterns ...string) ([]systemd.Unit, error)

// surveyor inspects unmanaged servers and sentinels for `redfleet adopt`, and changes nothing. It
// queries each with the password from its configuration file, which is kept only in memory (promise
// secrets-stay-secret).
type surveyor struct {
	// Units lists the units, and Network connects to their processes.
	Units   Units
	Network redis.Network
	// Host is the node's address as known to peers.
	Host string
	// Hostname and ModulesDir are the agent's announce_hostname and modules_dir.
	Hostname, ModulesDir string
	// Bind are the addresses on which the node's instances listen.
	Bind []string
	// DataDir contains redfleet's instance directories.
	DataDir string
	// Shared reports whether an adopted group is leaving the sentinel at an address.
	Shared func(fleet.Addr) bool
	// Digest returns a password digest that is safe to report.
	Digest func(secret.Password) string
	// Seal encrypts the password hashes of a user for the report.
	Seal func(secret.Password) (string, error)
	// Defaults returns the engine's default settings, and Seeds the normalized values of redfleet's
	// template.
	Defaults, Seeds func(ctx context.Context, engine string) (map[string]string, error)
	// Validate validates a config with the engine.
	Validate func(ctx context.Context, engine string, config fleet.Directives) (engine.Verdict, error)
}

// Survey returns an entry for each running unmanaged unit. It returns an error only if the systemd
// query fails.
func (s surveyor) Survey(ctx context.Context) ([]fleet.Unmanaged, error) {
	units, err := s.Units(ctx, unitPatterns()...)
	if err != nil {
		return nil, err
	}
	units = slices.DeleteFunc(units, func(u systemd.Unit) bool { return !u.Running || u.Masked })
	for i, u := range units {
		units[i].Argv = engineCommand(u.Argv)
	}
	units = slices.DeleteFunc(units, func(u systemd.Unit) bool {
		_, ok := engineAndKind(u)
		return !ok
	})
	var passwords []string
	var files []rdb.Names
	for _, u := range units {
		set, _ := readSettings(u.Argv, false) // inspectUnit reports errors
		passwords, files = append(passwords, set.plaintexts()...), append(files, set.names)
	}
	var out []fleet.Unmanaged
	for _, u := range units {
		out = append(out, s.inspectUnit(ctx, u, passwords))
	}
	refuseOverlaps(out, files)
	return out, nil
}

// inspectUnit inspects one unit. passwords are those in the files of all units.
func (s surveyor) inspectUnit(ctx context.Context, u systemd.Unit, passwords []string) fleet.Unmanaged {
	unmanaged, _ := engineAndKind(u)
	refuse := func(format string, args ...any) {
		unmanaged.Refused = append(unmanaged.Refused, fmt.Sprintf(format, args...))
	}
	if slices.ContainsFunc(u.Argv, func(arg string) bool { return strings.Contains(arg, unresolved) }) {
		refuse("its script starts the engine with a variable that the script does not set; put the full command in the unit's " +
			"ExecStart and run systemctl daemon-reload, which restarts nothing")
		return unmanaged
	}
	set, err := readSettings(u.Argv, unmanaged.Kind == fleet.KindSentinel)
	if port := set.clientPort(); port != 0 {
		unmanaged.Conf = set.file
		unmanaged.Dir = set.dir
		unmanaged.Addr = fleet.Addr{Host: s.Host, Port: port}
	}
	if err != nil {
		fix := "correct the file, or move it out of /tmp and /home, where the agent has no access"
		if errors.Is(err, errRequirepass) {
			fix = "set another password on every instance, which its clients and peers must then send"
		}
		refuse("its configuration cannot be used (%v); %s", err, fix)
		return unmanaged
	}
	set.password = set.login(passwords)
	unmanaged.Password = s.Digest(set.password)
	unmanaged.Refused = append(unmanaged.Refused, refusedLines(set)...)
	if set.clientPort() == 0 {
		refuse("it has no TCP port: set port in its file and restart it, which disconnects its clients and exposes it on its bind addresses")
		return unmanaged
	}
	if set.tlsPort() != 0 {
		var config *tls.Config
		if unmanaged.TLS, config, err = inspectTLS(set, time.Now()); err != nil {
			refuse("%v", err)
			return unmanaged
		}
		s.Network = s.Network.Over(fleet.TLSMode{Stage: fleet.TLSOn}, config)
	}
	ctx, cancel := context.WithTimeout(ctx, max(queryTimeout, s.Network.Timeout))
	defer cancel()
	if unmanaged.Kind == fleet.KindSentinel {
		err = s.sentinel(ctx, set, &unmanaged)
	} else {
		err = s.server(ctx, set, &unmanaged)
	}
	if err != nil && !set.explainsUnknownCommand(err) {
		refuse("%s", explainLogin(unmanaged, set, err))
	}
	if unmanaged.Sentinel != nil && unmanaged.Sentinel.Watches > 1 {
		return unmanaged // a shared sentinel is never moved
	}
	if unmanaged.Kind == fleet.KindSentinel { // a server's socket comes from CONFIG GET
		keepSocket(&unmanaged, set.lines)
	}
	unmanaged.Refused = append(unmanaged.Refused, refuseSymlinks(unmanaged.Conf)...)
	reportLimits(ctx, &unmanaged, u.Limits)
	if u.Untracked {
		refuse("systemd tracks no process for its unit (Type=oneshot, or RemainAfterExit), so it cannot be moved; use Type=forking with " +
			"a PIDFile, run systemctl daemon-reload, and " + restartSafely)
	}
	if unmanaged.Conf == "" {
		refuse("its command line specifies no configuration file: put its options in a file, name that in the unit's ExecStart, " +
			"run systemctl daemon-reload, and " + restartSafely)
	}
	return unmanaged
}

func (s surveyor) server(ctx context.Context, set settings, u *fleet.Unmanaged) error {
	c := s.Network.Server(u.Addr, set.password.Reveal())
	defer func() { _ = c.Close() }()
	admin, err := s.users(ctx, c, set, u)
	if err != nil {
		return err
	}
	info, err := c.Observe(ctx)
	if err != nil {
		return err
	}
	live, err := c.ConfigGet(ctx, "*")
	if err != nil {
		return err
	}
	u.Dir = live["dir"] // the file's dir may be relative
	live["bind"] = hostAddresses(ctx).effectiveBind(live["bind"])
	u.Refused = append(u.Refused, unsavedTLS(set, live)...)
	if u.TLS != nil {
		live["port"] = live["tls-port"]
	}
	if admin.NoPass {
		u.Refused = append(u.Refused, refusedOpen(set, live)...)
	}
	defaults, err := s.Defaults(ctx, u.Engine)
	if err != nil {
		return err
	}
	seeds, err := s.Seeds(ctx, u.Engine)
	if err != nil {
		return err
	}
	modules, refused := s.modules(set)
	own := ownSettings(set.lines, live, defaults, seeds)
	if len(modules) > 0 {
		maps.Copy(own, moduleSettings(set.lines, live, defaults))
		own = own.WithModules(modules)
	}
	verdict, err := s.Validate(ctx, u.Engine, own)
	if err != nil {
		return err
	}
	u.Version = info.Version
	u.Redis = &fleet.UnmanagedRedis{Role: info.Role, ReplID: info.ReplID, Master: info.Master, LinkUp: info.LinkUp, Config: own}
	u.Redis.Priority = info.ReplicaPriority
	u.Refused = append(u.Refused, refused...)
	s.useAnnounced(u, hostAddresses(ctx), "replica-announce-ip", live["replica-announce-ip"])
	if address := hostAddresses(ctx).address(info.Master.Host); address != info.Master.Host && u.Addr.Host == s.Host {
		u.Redis.Alias, u.Redis.Master.Host = info.Master.Host, address
	}
	u.Refused = append(u.Refused, refusedLive(live)...)
	u.Refused = append(u.Refused, dataElsewhere(set.file, live)...)
	keepSocket(u, []redisconf.Directive{{Name: "unixsocket", Args: []string{live["unixsocket"]}}})
	u.Refused = append(u.Refused, unreproducible(own.WithModules(nil), live, verdict)...)
	u.Warned = warnedLive(live)
	s.keepBind(u, live["bind"], admin.NoPass)
	if live["cluster-enabled"] == "yes" && !info.Loading {
		view, serves, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		inCluster(u, view, serves, live, s.Hostname)
	}
	if info.Loading {
		u.Refused = append(u.Refused, "it is loading its data; wait until it has finished")
	}
	u.Redis.MasterUser, u.Redis.MasterAuth = s.peerLogin(live["masteruser"], live["masterauth"])
	names := liveNames(live)
	data := []string{filepath.Join(u.Dir, names.RDB), filepath.Join(u.Dir, names.AOF), filepath.Join(u.Dir, names.AOFDir)}
	u.Refused = append(u.Refused, refuseSymlinks(data...)...)
	for _, path := range append([]string{u.Dir}, data...) {
		if _, err := os.Lstat(path); err != nil && path != u.Dir {
			continue
		}
		if why := otherFilesystem(path, s.DataDir); why != "" {
			u.Refused = append(u.Refused, why)
			break
		}
	}
	u.Warned = append(u.Warned, warnHardLinks(u.Dir, names)...)
	return nil
}

func (s surveyor) sentinel(ctx context.Context, set settings, u *fleet.Unmanaged) error {
	c := s.Network.Sentinel(u.Addr, set.password.Reveal())
	defer func() { _ = c.Close() }()
	if _, err := s.users(ctx, c, set, u); err != nil {
		return err
	}
	u.Sentinel = &fleet.UnmanagedSentinel{}
	v, err := c.Observe(ctx, "", false) // matches no master, but still lists the monitored names
	if err != nil {
		return err
	}
	u.Version = v.Report.Version
	u.Sentinel.MyID = v.Report.MyID
	u.Sentinel.Watches = len(v.Report.Monitored)
	if set.value("sentinel announce-hostnames") == "yes" {
		s.useAnnounced(u, hostAddresses(ctx), "announce-ip", set.value("sentinel announce-ip"))
	}
	if u.Sentinel.Watches > 1 || s.Shared(u.Addr) {
		if u.Sentinel.Clients, err = c.Askers(ctx); err != nil {
			u.Sentinel.Clients = []string{"unknown addresses"}
		}
	} else {
		s.keepBind(u, hostAddresses(ctx).effectiveBind(bindOf(set.lines)), set.password.IsZero())
	}
	for _, name := range slices.Sorted(slices.Values(v.Report.Monitored)) {
		m, err := c.Observe(ctx, name, false)
		if err != nil {
			return err
		}
		u.Sentinel.Masters = append(u.Sentinel.Masters, s.watched(name, m, set.lines))
	}
	return nil
}

// bindOf returns the bind value in a sentinel's file, or the default. Sentinels lack CONFIG GET.
func bindOf(lines []redisconf.Directive) string {
	bind := "* -::*"
	for _, d := range lines {
		if d.Name == "bind" {
			bind = strings.Join(d.Args, " ")
		}
	}
	return bind
}

func (s surveyor) watched(name string, v redis.View, lines []redisconf.Directive) fleet.UnmanagedMaster {
	m := fleet.UnmanagedMaster{
		Name: name, Addr: v.Report.Master, Quorum: v.Report.Quorum, Flags: v.Report.MasterFlags,
		DownAfter: fleet.Duration(v.Master.DownAfter), FailoverTimeout: fleet.Duration(v.Master.FailoverTimeout),
		ParallelSyncs: v.Master.ParallelSyncs,
	}
	for _, r := range v.Report.Replicas {
		m.Replicas = append(m.Replicas, r.Addr)
	}
	for _, p := range v.Report.Peers {
		m.Peers = append(m.Peers, p.Addr)
	}
	stored := map[string]string{}
	for _, d := range lines { // SENTINEL MASTER omits the login, but the file is always current
		if len(d.Args) == 2 && d.Args[0] == name {
			stored[d.Name] = d.Args[1]
		}
	}
	m.AuthUser, m.AuthPass = s.peerLogin(stored["sentinel auth-user"], stored["sentinel auth-pass"])
	return m
}

// refuseSymlinks returns a refusal for each symlink in paths. The instance user may be unable to write to
// its target, and root follows no links in another user's directory.
func refuseSymlinks(paths ...string) (why []string) {
	for _, path := range paths {
		if info, err := os.Lstat(path); err == nil && info.Mode()&os.ModeSymlink != 0 {
			why = append(why, path+" is a symbolic link: move its target to that path")
		}
	}
	return why
}

// warnHardLinks warns about hard-linked data files, as left by a backup. The move refuses to chown
// them.
func warnHardLinks(dir string, names rdb.Names) []string {
	files, _ := filepath.Glob(filepath.Join(dir, names.AOFDir, "*"))
	for _, path := range append(files, filepath.Join(dir, names.RDB), filepath.Join(dir, names.AOF)) {
		var st syscall.Stat_t
		if err := syscall.Lstat(path, &st); err == nil && st.Mode&syscall.S_IFMT == syscall.S_IFREG && st.Nlink > 1 {
			return []string{path + " has another hard link, possibly from a backup: remove that link, or it will block the server's next restart"}
		}
	}
	return nil
}

// refusedLines describes the directives that prevent adoption.
func refusedLines(set settings) (why []string) {
	for _, d := range set.lines {
		if reason := refusedLine(d); reason != "" {
			why = append(why, reason)
		}
	}
	return why
}

func refusedLine(d redisconf.Directive) string {
	switch d.Name {
	case "rename-command", "sentinel rename-command":
		return refusedRename(d)
	case "sentinel notification-script", "sentinel client-reconfig-script":
		return d.Name + " is set, but redfleet's units run no scripts: move its work to a webhook or Consul, or clients that rely on it " +
			"will miss failovers. Then " + fmt.Sprintf(editSentinels, "remove the line")
	}
	return ""
}
