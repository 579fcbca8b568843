#!/bin/sh
# The steps that redfleet maintain runs on a host, as root: maintain.sh STEP ARGUMENT…
set -eu
umask 077
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
dir=/var/lib/redfleet-maintain
unit=redfleet-maintain.service
boot_id=$(cat /proc/sys/kernel/random/boot_id)

# receive stores standard input durably.
receive() { # NAME SIZE
	mkdir -p $dir
	cat >"$dir/$1.new"
	[ "$(stat -c %s "$dir/$1.new")" = "$2" ] || exit 1
	sync "$dir/$1.new"
	mv -f "$dir/$1.new" "$dir/$1"
	sync $dir
}

# step_lock holds the lock until its input ends, or is silent for a minute.
step_lock() { # HOLDER
	lock=/run/redfleet-maintain.lock
	exec 9>>$lock
	if ! flock -w 2 9; then
		echo "busy $(cat $lock)"
		return
	fi
	echo "$1" >$lock
	echo locked
	while [ -n "$(timeout 60 dd bs=1 count=1 2>/dev/null)" ]; do :; done
}

step_load() { [ ! -e $dir/run.json ] || cat $dir/run.json; }

step_save() { receive run.json "$1"; } # SIZE

shutting_down() {
	[ "$(systemctl is-system-running)" = stopping ] || [ -e /run/systemd/shutdown/scheduled ] ||
		[ "$(busctl --auto-start=no get-property org.freedesktop.login1 /org/freedesktop/login1 \
			org.freedesktop.login1.Manager PreparingForShutdown 2>/dev/null)" = "b true" ]
}

# step_state checks first whether the command is running, so that all else is final if it is not.
step_state() { # UNIT…
	! systemctl is-active --quiet $unit || echo "running yes"
	! shutting_down || echo "shutdown yes"
	echo "boot $boot_id"
	for name in attempt status; do
		[ ! -s $dir/$name ] || echo "$name $(cat $dir/$name)"
	done
	for name; do
		systemctl is-active --quiet "$name" || echo "stopped $name"
	done
}

step_output() { tail -c "+$(($1 + 1))" $dir/output | head -c "$2"; } # OFFSET SIZE

# step_start runs the command in a unit, so that it outlives the connection and a restart of sshd. Without default
# dependencies, a command that ends with a reboot can still store its exit status.
step_start() { # ATTEMPT SIZE
	receive command "$2"
	cat >$dir/wrapper <<END
sh $dir/command >>$dir/output 2>&1
status=\$?
sync -f $dir
echo \$status >$dir/status
sync $dir/status
END
	: >$dir/status
	: >$dir/output
	echo "$1 $boot_id" >$dir/attempt
	sync $dir/status $dir/attempt $dir
	systemd-run --quiet --collect --unit=$unit --description="The command of redfleet maintain" --property=User=root \
		--property=DefaultDependencies=no --setenv=DEBIAN_FRONTEND=noninteractive /bin/sh $dir/wrapper
}

# step_needs_reboot also looks for a new kernel, because Debian marks one only if unattended-upgrades is installed.
step_needs_reboot() {
	booted=$(sed -n 's/^btime //p' /proc/stat)
	if [ -e /run/reboot-required ] || [ -n "$(find /boot -maxdepth 1 -name 'vmlinuz-*' -newerct "@$booted" 2>/dev/null)" ] ||
		{ command -v needs-restarting >/dev/null && ! needs-restarting -r >/dev/null 2>&1; }; then
		echo yes
	fi
}

step_reboot() { systemctl reboot; }

# step_engines prints the version line of each engine that the agent would find.
step_engines() { # REDIS VALKEY DIR
	echo "redis $(timeout 20 "$1" --version 2>/dev/null | head -n 1)"
	echo "valkey $(timeout 20 "$2" --version 2>/dev/null | head -n 1)"
	for server in "$3"/redis-*/bin/redis-server "$3"/valkey-*/bin/valkey-server; do
		echo "other $(timeout 20 "$server" --version 2>/dev/null | head -n 1)"
	done
}

step=$1
shift
"step_$step" "$@"
