#!/bin/sh
# The steps that redfleet deploy runs on a host, as root: host.sh STEP ARGUMENT…
# Secrets arrive as a tar archive on standard input, never as arguments. A step that has received its input
# completes even if the connection is lost, and every step can be repeated.
set -eu
umask 022
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
staged=/var/cache/redfleet-deploy
consul_dir=/etc/consul.d/redfleet
keyring=/var/lib/consul/serf/local.keyring
units=/etc/systemd/system
rejoin_file=$consul_dir-rejoin.json
rejoin_version=1.15.3

has() { command -v "$1" >/dev/null; }

fail() {
	echo "$*" >&2
	exit 1
}

# lock waits for a step that an interrupted run left running.
lock() {
	exec 9</run
	flock -w 900 9 || fail "a step of another redfleet deploy is still running on this host"
}

# begin changes to a private directory in memory, which is deleted on exit.
begin() {
	work=$(mktemp -d /run/redfleet-deploy.XXXXXX)
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT PIPE TERM
	cd "$work"
}

# receive unpacks standard input, and installs the files below root/. It also runs after Consul's first start.
receive() {
	begin
	tar -xmf - --no-same-owner
	[ -e complete ] || fail "the connection was lost"
	lock
	[ ! -d root ] || find root -type f | sort | while read -r file; do
		install -D -m "$(stat -c %a "$file")" "$file" "${file#root}.new"
		sync "${file#root}.new"
		mv -f "${file#root}.new" "${file#root}"
	done
	# Consul does not sync these files, and cannot start if a power failure has left one empty.
	for file in /var/lib/consul/node-id $keyring; do
		[ ! -e "$file" ] || sync "$file"
	done
}

# quietly shows a command's output only if it fails, so that a closed connection cannot interrupt it.
quietly() {
	"$@" >"$work/log" 2>&1 </dev/null 9<&- || {
		tail -n 15 "$work/log" >&2
		return 1
	}
}

apt_get() {
	apt-get -q -y -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold --no-install-recommends "$@"
}

apt_install() {
	dpkg --force-confold --configure --pending || true # after a power failure; apt reports what remains
	apt_get install "$@" || { apt_get update && apt_get install "$@"; }
}

rpm_install() { rpm --upgrade "$@" || dnf -y install "$@"; }

consul_version() { consul version | sed -n '1s/^Consul v//p'; }

consul_at_least() { [ "$(printf '%s\n' "$1" "$(consul_version)" | sort -V | head -n 1)" = "$1" ]; } # VERSION

# lift_rejoin_limit lets a Consul server start after more than seven days off. The limit is meant for removed servers,
# which the gossip key keeps out. Versions without the limit reject the setting.
lift_rejoin_limit() {
	if consul_at_least $rejoin_version; then
		echo '{"server_rejoin_age_max": "876000h"}' >$rejoin_file.new
		sync $rejoin_file.new
		mv -f $rejoin_file.new $rejoin_file
	else
		rm -f $rejoin_file
	fi
}

step_facts() { # PACKAGE…
	lock
	echo "arch $(uname -m)"
	echo "systemd $([ ! -d /run/systemd/system ] || systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')"
	if has apt-get; then
		echo "format deb"
		# shellcheck disable=SC2016 # dpkg's own variables
		dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' "$@" 2>/dev/null | grep '^installed ' || true
	elif has dnf; then
		echo "format rpm"
		rpm -q --qf 'installed %{NAME} %{VERSION}-%{RELEASE}\n' "$@" | grep '^installed ' || true
	fi
	systemctl list-units --no-legend --plain --state=active consul.service 'redfleet-*.service' 2>/dev/null | sed 's/ .*//; s/^/active /'
	for path in /etc/systemd/system/consul.service /etc/systemd/system/multi-user.target.wants/redfleet-* /var/lib/consul/node-id \
		/var/lib/consul/raft/wal /var/lib/consul/raft/raft.db /root/fleet.key /home/*/fleet.key; do
		[ ! -e "$path" ] || echo "exists $path"
	done
	[ ! -e $consul_dir.json ] || [ -e $rejoin_file ] || ! consul_at_least $rejoin_version || echo "rejoin-limit yes"
	cache=$([ -d "$staged" ] && echo "$staged" || echo /var/cache)
	echo "cache $(df -Pk "$cache" | awk 'NR == 2 { print $4 }') $(findmnt -no OPTIONS -T "$cache" | tail -n 1)"
	[ ! -r /sys/fs/selinux/enforce ] || echo "selinux $(cat /sys/fs/selinux/enforce)"
	! has ip || ip -o address show scope global | awk '{ print "network", $4 }'
	echo "writable $(systemctl show --property=ReadWritePaths --value redfleet-coordinator.service 2>/dev/null)"
	for path in /etc/redfleet/* "$consul_dir"/* "$consul_dir"*.json "$keyring"; do
		[ ! -f "$path" ] || [ "$(stat -Lc %s "$path")" -gt 1000000 ] || echo "file $(base64 -w 0 "$path") $path"
	done
}

step_upload() { # NAME SIZE
	mkdir -p "$staged"
	part=$(mktemp "$staged/.part.XXXXXX")
	trap 'rm -f "$part"' EXIT
	cat >"$part"
	[ "$(stat -c %s "$part")" = "$2" ] || fail "$1 arrived incomplete"
	chmod 644 "$part"
	mv -f "$part" "$staged/$1"
}

step_clean() {
	lock
	rm -rf "$staged"
}

# step_check verifies that the staged redfleet package has the version in its name, and is not a downgrade.
step_check() { # FILE VERSION [INSTALLED]
	case $1 in
	*.deb)
		version=$(dpkg-deb --field "$staged/$1" Version)
		older=$([ -z "${3:-}" ] || dpkg --compare-versions "$2" ge "$3" || echo -1)
		;;
	*)
		version=$(rpm -qp --qf '%{VERSION}-%{RELEASE}' "$staged/$1")
		older=$(rpm --eval "%{lua:print(rpm.vercmp('$2', '${3:-0}'))}")
		;;
	esac
	[ "$version" = "$2" ] || fail "the file contains version $version; keep the package's original file name"
	[ "$older" != -1 ] || fail "the package is older than the installed redfleet $3; name a newer package in hosts.toml"
}

# step_preflight runs the binary from the staged package, if FILE is not empty, without installing it.
step_preflight() { # FILE FLAG…
	receive
	redfleet=$staged/redfleet
	case $1 in
	*.deb) dpkg-deb --fsys-tarfile "$staged/$1" | tar -xO ./usr/bin/redfleet >"$redfleet" ;;
	*.rpm) rpm2archive - <"$staged/$1" | tar -xzO ./usr/bin/redfleet >"$redfleet" ;;
	*) redfleet=/usr/bin/redfleet ;;
	esac
	[ -z "$1" ] || chmod 755 "$redfleet"
	shift
	"$redfleet" preflight -o json "$@" || [ $? = 3 ]
}

# step_listen listens on each free address until its input ends.
step_listen() { # ADDRESS:PORT…
	begin
	pids=
	trap 'kill $pids 2>/dev/null || true; wait; rm -rf "$work"' EXIT
	for address; do
		SYSTEMD_LOG_TARGET=console systemd-socket-activate --accept --listen="$address" true >"./$address" 2>&1 </dev/null &
		pids="$pids $!"
	done
	for address; do
		for _ in $(seq 250); do
			[ ! -s "./$address" ] || break
			sleep 0.02
		done
		! grep -q '^Listening' "./$address" || echo "open $address"
		! grep -q 'already in use' "./$address" || echo "taken $address"
	done
	echo listening
	cat >/dev/null
}

# step_probe prints the addresses to which it cannot connect.
step_probe() { # ADDRESS:PORT…
	for address; do
		ip=${address%:*} && ip=${ip#\[}
		# shellcheck disable=SC2016 # the arguments of bash
		if ! error=$(timeout 3 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "${ip%\]}" "${address##*:}" 2>&1); then
			case $error in
			*refused*) echo "refused $address" ;;
			*) echo "silent $address" ;;
			esac
		fi &
	done
	wait
}

step_fix_kernel() {
	begin
	quietly sh -c 'redfleet preflight --fix --yes || [ $? = 3 ]'
}

unit_escape() { printf '%s\n' "$1" | sed 's/["\\]/\\&/g; s/%/%%/g'; }

step_data_dir() { # DIR
	mkdir -p "$1" "$units/redfleet-agent.service.d"
	chmod o+x "$1"
	printf '[Service]\nReadWritePaths="%s"\n' "$(unit_escape "$1")" >"$units/redfleet-agent.service.d/10-data-dir.conf"
	systemctl daemon-reload
}

step_install() { # UNITS FILE…
	begin
	lock
	for unit in $1; do # the distribution's own servers must not start
		systemctl cat "$unit" >/dev/null 2>&1 || quietly systemctl mask "$unit"
	done
	shift
	cd "$staged"
	if has apt-get; then quietly apt_install "$@"; else quietly rpm_install "$@"; fi
}

# install_consul_package installs VERSION or, if that is empty, the newest one. It uses any source of HashiCorp's that the
# host has.
install_consul_package() { # VERSION
	if ! has apt-get; then
		flavor=$([ -e /etc/fedora-release ] && echo fedora || echo RHEL)
		grep -rqs rpm.releases.hashicorp.com /etc/yum.repos.d ||
			curl -fsSLo /etc/yum.repos.d/hashicorp.repo "https://rpm.releases.hashicorp.com/$flavor/hashicorp.repo" || return
		dnf -y install "consul${1:+-$1}"
		return
	fi
	list=/etc/apt/sources.list.d/hashicorp.list key=/usr/share/keyrings/hashicorp.asc
	sources=$(cat /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources 2>/dev/null | grep -v '^ *#' || true)
	case $sources in
	*"$key"*) curl -fsSLo "$work/key" https://apt.releases.hashicorp.com/gpg && cp "$work/key" $key || return ;; # it may have expired
	*apt.releases.hashicorp.com*) ;;
	*)
		if [ ! -e $list ]; then
			apt_install ca-certificates curl && curl -fsSLo $key https://apt.releases.hashicorp.com/gpg || return
			echo "deb [signed-by=$key] https://apt.releases.hashicorp.com $(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release) main" >$list
		fi
		;;
	esac
	apt_get update
	apt_install "consul${1:+=$1-*}"
}

# enable_retired makes redfleet's units wait for the first check of retired.sh after a boot.
enable_retired() {
	install -m 644 "$consul_dir/redfleet-retired.service" "$units"
	for unit in redis@ sentinel@ agent proxy; do
		mkdir -p "$units/redfleet-$unit.service.d"
		printf '[Unit]\nAfter=redfleet-retired.service\n' >"$units/redfleet-$unit.service.d/10-retired.conf"
	done
	quietly systemctl enable redfleet-retired.service "$@" # also reloads the units
	: >/run/redfleet-checked # so there is no need for that check now
	quietly systemctl restart --no-block redfleet-retired.service
}

# step_consul installs the staged binary if SOURCE is "upload", and otherwise the package of VERSION if Consul is missing.
step_consul() { # SUM SOURCE VERSION
	receive
	rm -f /etc/redfleet/deploy.sum # joining also gives the Consul agent its token
	if [ -n "$2" ]; then
		chmod 755 "$staged/consul"
		mv -f "$staged/consul" /usr/local/bin/consul.new
		sync /usr/local/bin/consul.new
		mv -f /usr/local/bin/consul.new /usr/local/bin/consul
		: >"$consul_dir/uploaded"
	elif ! has consul; then
		quietly install_consul_package "$3" || fail "cannot install HashiCorp's consul package; without internet access, set binary under [consul]"
	fi
	consul_at_least 1.15 ||
		fail "$(command -v consul) has version $(consul_version), and deploy needs Consul 1.15 or later"
	lift_rejoin_limit
	enable_retired consul.service
	if [ -e $keyring ] && ! grep -qF "$(sed -n 's/.*"encrypt": "\(.*\)"/\1/p' "$consul_dir/gossip.json")" $keyring; then
		quietly systemctl stop consul.service # it has missed a change of the gossip key
		rm $keyring
	fi
	quietly systemctl restart consul.service
	echo "$1" >"$consul_dir/deploy.sum"
}

step_servers() {
	receive
	lift_rejoin_limit
	enable_retired
}

# step_finish_move first ends any check that has read the old address.
step_finish_move() {
	systemctl restart redfleet-retired.service
	rm -f "$consul_dir/moving"
}

# step_empty_consul_log starts a Consul server that has given up its vote, without its log and snapshots.
step_empty_consul_log() {
	receive
	quietly systemctl stop consul.service
	rm -rf /var/lib/consul/raft.old
	mv /var/lib/consul/raft /var/lib/consul/raft.old # a power failure must not leave a part of it
	rm -rf /var/lib/consul/raft.old
	quietly systemctl start consul.service
}

step_allow_bootstrap() { echo "$1" >/var/lib/consul/acl-bootstrap-reset; } # INDEX

# step_refresh installs files that take effect at a later start.
step_refresh() { receive; }

# step_reload_proxy keeps the time of proxy.toml, because a later join would restart the daemons for a newer file.
step_reload_proxy() {
	modified=$(stat -c %y /etc/redfleet/proxy.toml)
	receive
	quietly systemctl reload redfleet-proxy.service
	touch -d "$modified" /etc/redfleet/proxy.toml
}

# pass_files makes systemd give a daemon the secret files that its unit does not list.
pass_files() { # DAEMON FILE…
	dropin=$units/redfleet-$1.service.d/10-secrets.conf
	shift
	lines=$(for file; do
		[ ! -e "$file" ] || printf 'LoadCredential=%s:%s\nSetCredential=%s:\\n\n' "${file##*/}" "$file" "${file##*/}"
	done)
	[ "$lines" != "$(tail -n +2 "$dropin" 2>/dev/null)" ] || return 0
	mkdir -p "${dropin%/*}"
	printf '[Service]\n%s\n' "$lines" >"$dropin"
	sync "$dropin"
	quietly systemctl daemon-reload
}

pass_secrets() {
	pass_files coordinator /etc/redfleet/notify.*.url /etc/redfleet/notify.*.authorization /etc/redfleet/notify.*.secret
	pass_files proxy /etc/redfleet/proxy.tls.key /etc/redfleet/proxy.*.password
}

# check_directory fails unless a coordinator, which has no fixed user, can write to a directory through its group.
check_directory() { # DIR
	[ -n "$(find -H "$1" -maxdepth 0 -type d -perm -g=rwx ! -gid 0 2>/dev/null)" ] ||
		fail "$1 must be a directory that a group other than root can write to; create it with the same GID on each host:" \
			"groupadd --system redfleet-backup; install -d -m 2770 -g redfleet-backup $1"
}

open_directory() { # DIR
	mkdir -p "$units/redfleet-coordinator.service.d"
	printf '[Service]\nReadWritePaths="-%s"\nSupplementaryGroups=%s\nUMask=0007\n' "$(unit_escape "$1")" "$(stat -Lc %g "$1")" \
		>>"$units/redfleet-coordinator.service.d/10-directories.conf"
	sync "$units/redfleet-coordinator.service.d/10-directories.conf"
	quietly systemctl daemon-reload
}

# step_settings installs settings, lets the coordinator write to each DIR, and performs ACTIONS such as reload:UNIT. Like
# step_reload_proxy, it keeps the times of the files.
step_settings() { # ACTIONS OBSOLETE DIR…
	actions=$1 obsolete=$2
	shift 2
	for dir; do check_directory "$dir"; done
	times=$(stat -c '%n %.Y' /etc/redfleet/*.toml)
	receive
	# shellcheck disable=SC2086 # a list of paths
	rm -f $obsolete
	for dir; do open_directory "$dir"; done
	pass_secrets
	for action in $actions; do
		case $action in
		disable:*) quietly systemctl disable --now "${action#*:}" ;;
		*) quietly systemctl "${action%:*}" "${action#*:}" ;;
		esac
	done
	echo "$times" | while read -r file time; do touch -c -d "@$time" "$file" || true; done
}

step_join() { # SUM ENGINES COMMAND…
	receive
	pass_secrets
	sum=$1 engines=$2
	shift 2
	[ -n "$engines" ] || quietly "$@"
	for engine in $engines; do
		quietly "$@" --engine "$engine" --install-engine
	done
	echo "$sum" >/etc/redfleet/deploy.sum
}

step_disable() { # UNITS FILES
	begin
	lock
	for unit in $1; do
		! systemctl cat "$unit" >/dev/null 2>&1 || quietly systemctl disable --now "$unit"
	done
	# shellcheck disable=SC2086 # patterns
	[ ! -d /etc/redfleet ] || (cd /etc/redfleet && rm -f $2)
}

step_stop() { # PATTERN
	begin
	lock
	quietly systemctl stop "$1"
}

# step_uninstall deletes the data if DATA is "delete". CONSUL is "keep" or "delete" for Consul's data, or empty to leave
# Consul alone.
step_uninstall() { # DATA CONSUL
	begin
	lock
	if [ -n "$2" ]; then
		[ ! -e /etc/systemd/system/consul.service ] || quietly systemctl disable --now consul.service
		[ ! -e "$units/redfleet-retired.service" ] || quietly systemctl disable --now redfleet-retired.service
		rm -f "$units/redfleet-retired.service" "$units"/redfleet-*.service.d/10-retired.conf
		[ ! -e "$consul_dir/uploaded" ] || rm -f /usr/local/bin/consul
		# With server_metadata.json, a server refuses to start after seven days.
		rm -f /etc/systemd/system/consul.service "$consul_dir"*.json /var/lib/consul/server_metadata.json
		find "$consul_dir" -type f ! -name ca.pem -delete # the CA shows whose data is left
		[ "$2" = keep ] || rm -rf /var/lib/consul /var/lib/private/consul "$consul_dir"
		quietly systemctl daemon-reload
	fi
	if has apt-get; then
		! dpkg-query -s redfleet >/dev/null 2>&1 || quietly apt_get remove ${1:+--purge} redfleet
	else
		! rpm -q redfleet >/dev/null || quietly rpm --erase redfleet
	fi
	rm -rf "$staged"
	[ -z "$1" ] || rm -f "$units/redfleet-agent.service.d/10-data-dir.conf"
	rm -f "$units"/redfleet-*.service.d/10-secrets.conf "$units/redfleet-coordinator.service.d/10-directories.conf"
	rmdir "$units"/redfleet-*.service.d 2>/dev/null || true
	[ -z "$1" ] || rm -rf /var/lib/redfleet /var/lib/redfleet-maintain /etc/redfleet \
		/var/cache/private/redfleet-coordinator /var/cache/redfleet-coordinator
}

step=$1
shift
"step_$step" "$@"
