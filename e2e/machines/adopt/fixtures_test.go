//go:build e2e

package adopt

import "context"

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
	// fix follows that advice, which restarts instances. Without it, the deployment is not adopted.
	fix func(built, context.Context)
	// mutualTLS makes all instances require client certificates.
	mutualTLS bool
	// witness leaves the last node without a server, and defaultOff disables the default user on all instances.
	witness, defaultOff bool
	// initScripts starts the instances with initScript.
	initScripts bool
	// balanced sends the application through HAProxy.
	balanced bool
	// localCheck is a command that must succeed on each node.
	localCheck string
	// neighbor adds another server with its own file in the same directory.
	neighbor bool
}

const userPassword, adminPassword = "application-Secret.2", "admin-Secret.4"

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
	// initScript has the layout that install_server.sh gives it.
	initScript = `#!/bin/sh
### BEGIN INIT INFO
# Provides: {{.Unit}}
# Required-Start: $network $local_fs
# Required-Stop: $network $local_fs
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
### END INIT INFO
EXEC=/usr/local/bin/redis-server
PIDFILE=/run/{{.Unit}}.pid
CONF="{{.Conf}}"
case "$1" in
start)
	$EXEC $CONF {{.Mode}}
	;;
stop)
	PID=$(cat $PIDFILE)
	kill $PID
	while [ -x /proc/$PID ]; do sleep 0.1; done
	;;
esac
`
	// haproxyConf lacks on-marked-down, so connections stay on a demoted master. The servers are appended.
	haproxyConf = `defaults
	mode tcp
	timeout connect 4s
	timeout server 30s
	timeout client 30s
listen redis
	bind :6380
	option tcp-check
	tcp-check send AUTH\ ` + password + `\r\n
	tcp-check expect string +OK
	tcp-check send info\ replication\r\n
	tcp-check expect string role:master
`
	tlsConf = "port 0\ntls-port {{.Port}}\ntls-replication yes\ntls-auth-clients yes\ntls-cert-file /etc/redis/node.crt\n" +
		"tls-key-file /etc/redis/node.key\ntls-ca-cert-file /etc/redis/ca.crt\n"
	adminUser      = "user default off\nuser admin on >" + adminPassword + " ~* &* +@all\n"
	defaultOffConf = adminUser + "user app on >" + userPassword + " ~w:* &* +@all -@dangerous\nmasteruser admin\nmasterauth " +
		adminPassword + "\n"
	defaultOffSentinel = adminUser + "user app on >" + userPassword + " &* +@connection +subscribe +sentinel|get-master-addr-by-name " +
		"+sentinel|sentinels\nsentinel auth-user mymaster admin\nsentinel auth-pass mymaster " + adminPassword + "\n" +
		"sentinel sentinel-user admin\nsentinel sentinel-pass " + adminPassword + "\n"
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
		{name: "haproxy", balanced: true},
		{name: "keepalived", unit: simpleUnit, localCheck: "redis-cli -a " + password + " info replication | grep -q role:"},
		{name: "salt", noPassword: true, neighbor: true, conf: "protected-mode no\ndbfilename dump-{{.Port}}.rdb\nsave 900 1\n"},
		{name: "linode", mutualTLS: true, conf: "bind {{.IP}} 127.0.0.1\n" + tlsConf, sentinelConf: "bind {{.IP}} 127.0.0.1\n" + tlsConf,
			localCheck: "redis-cli -e --tls --cacert /etc/redis/ca.crt --cert /etc/redis/node.crt --key /etc/redis/node.key -a " + password + " ping"},
		{name: "default-off", defaultOff: true, witness: true, user: "app", denied: []string{"FLUSHALL", "GET other"},
			conf: defaultOffConf, sentinelConf: defaultOffSentinel, refusal: "default is disabled", fix: built.enableDefault},
		{name: "from-source", initScripts: true, conf: "daemonize yes\npidfile /run/{{.Unit}}.pid\nsave 900 1\n",
			sentinelConf: "daemonize yes\npidfile /run/{{.Unit}}.pid\n", refusal: "systemctl daemon-reload", fix: built.replaceInitScripts},
	}
}

// module is where Debian's package installs RediSearch. Redis 8's own package uses the same directory.
const module = "/usr/lib/redis/modules/redisearch.so"
