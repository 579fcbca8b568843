//go:build e2e

package adopt

// deployment describes a manually built group. In its texts, {{.IP}}, {{.Name}} and {{.Port}} are those of the instance.
type deployment struct {
	name string
	// conf and sentinelConf are added to the lines that every group needs.
	conf, sentinelConf string
	// unit replaces the distribution's units. {{.Unit}} and {{.Conf}} are its name and configuration file.
	unit string
	// files are written to each node, by path.
	files   map[string]string
	cluster bool
	// hostnames makes the instances announce and follow names.
	hostnames bool
	// noPassword leaves the servers open, and sentinelPassword closes the sentinels.
	noPassword       bool
	sentinelPassword string
	// user is the application's own login, with userPassword.
	user string
	// denied lists commands that the application cannot run, and works those that it can.
	denied, works []string
	// socket is a Unix socket that local clients use.
	socket string
	// refusal is a part of the advice for a deployment that cannot be adopted as it is.
	refusal string
}

const userPassword = "application-Secret.2"

const (
	// simpleUnit runs the engine in the foreground, and stops it with redis-cli.
	simpleUnit = `[Unit]
After=network.target

[Service]
ExecStart=/usr/bin/redis-server {{.Conf}} {{.Mode}} --daemonize no
ExecStop=/usr/bin/redis-cli -h {{.IP}} -p {{.Port}} -a ` + password + ` shutdown
User=redis
RuntimeDirectory={{.Unit}}
Restart=always

[Install]
WantedBy=multi-user.target
`
	forkingUnit = `[Unit]
After=network.target

[Service]
Type=forking
ExecStart=/usr/bin/redis-server {{.Conf}} {{.Mode}} --daemonize yes --pidfile /run/{{.Unit}}/pid
PIDFile=/run/{{.Unit}}/pid
User=redis
RuntimeDirectory={{.Unit}}
TimeoutStopSec=0
Restart=always
PrivateTmp=yes
ReadOnlyDirectories=/
ReadWriteDirectories=-/var/lib/redis -/etc/redis -/run/{{.Unit}}

[Install]
WantedBy=multi-user.target
`
	wrapperUnit = `[Unit]
After=network.target

[Service]
ExecStart=/opt/redis/start.sh {{.Conf}} {{.Mode}}
User=redis
Restart=on-failure

[Install]
WantedBy=multi-user.target
`
	// wrapperScript stays the unit's main process.
	wrapperScript = `#!/bin/bash
BIN=/usr/bin
CONF="$1"
ulimit -n 10000
"${BIN}/redis-server" "$CONF" ${2:-} --daemonize no 2>&1
`
	puppetConf = "appendonly no\nsave 900 1\nsave 300 10\nslave-serve-stale-data yes\nhash-max-ziplist-entries 512\nmaxclients 9000\n" +
		"unixsocket /run/{{.Runtime}}/redis.sock\nunixsocketperm 755\n"
)

// deployments returns groups that were rebuilt from the distinguishing directives of public configurations.
func deployments() []deployment {
	flushes := []string{"FLUSHALL", "FLUSHDB"}
	return []deployment{
		{name: "debian"},
		{name: "puppet", conf: puppetConf, socket: "/run/redis/redis.sock"},
		{name: "units-by-port", unit: forkingUnit, conf: "save 900 1\nsyslog-enabled yes\nslave-priority 100\n"},
		{name: "ansible-role", conf: "timeout 300\nappendonly yes\nappendfsync everysec\nmaxmemory 200mb\nmaxmemory-policy noeviction\n"},
		{name: "cluster-tutorial", cluster: true, conf: "appendonly yes\n"},
		{name: "restricted-default", conf: "user default on >" + password + " ~* &* +@all -flushall -flushdb -keys\n",
			denied: append(flushes, "KEYS *")},
		{name: "aclfile", user: "app", conf: "aclfile /etc/redis/users.acl\n", denied: []string{"FLUSHALL", "GET other"},
			files: map[string]string{"/etc/redis/users.acl": "user default on >" + password + " ~* &* +@all\n" +
				"user app on >" + userPassword + " ~w:* &* +@all -@dangerous\n"}},
		{name: "include", conf: "include /etc/redis/conf.d/*.conf\n", sentinelConf: "include /etc/redis/common.conf\n",
			files: map[string]string{
				"/etc/redis/conf.d/data.conf": "include /etc/redis/common.conf\nappendonly yes\ndbfilename included.rdb",
				"/etc/redis/common.conf":      "loglevel notice\n"}},
		{name: "hostnames", hostnames: true},
		{name: "puppet-cluster", cluster: true, conf: puppetConf + "cluster-slave-validity-factor 0\ncluster-migration-barrier 1\n" +
			"cluster-require-full-coverage yes\n", socket: "/run/redis-7000/redis.sock"},
		{name: "gitlab", conf: "rename-command KEYS \"\"\nsave 900 1\n", denied: []string{"KEYS *"}},
		{name: "bitnami", conf: "rename-command FLUSHDB \"\"\nrename-command FLUSHALL \"\"\nappendonly yes\nsave \"\"\n", denied: flushes},
		{name: "chef", unit: simpleUnit, conf: "dbfilename dump-{{.Port}}.rdb\nappendonly yes\nappendfilename appendonly-{{.Port}}.aof\n"},
		{name: "pigsty", unit: simpleUnit, conf: "dbfilename {{.Name}}.rdb\nappendfilename {{.Name}}.aof\nappenddirname aof-{{.Port}}\n" +
			"appendonly yes\nsave 1200 1\nmaxmemory 300mb\nmaxmemory-policy allkeys-lru\n"},
		{name: "module", conf: "loadmodule " + module + " MINPREFIX 3\n", works: []string{"FT.SUGLEN none"}},
		{name: "hardening-guide", conf: "rename-command CONFIG b840fc02d524045429941cc15f59e41c\n", refusal: "CONFIG"},
		{name: "wrapper", unit: wrapperUnit, files: map[string]string{"/opt/redis/start.sh": wrapperScript}},
		{name: "no-password", noPassword: true, conf: "protected-mode no\n"},
		{name: "sentinel-password", sentinelPassword: "sentinel-Secret.3"},
	}
}

// module is where Debian's package installs RediSearch. Redis 8's own package uses the same directory.
const module = "/usr/lib/redis/modules/redisearch.so"
