#!/usr/bin/env bash
# Joins a lab machine to the fleet with a proxy. The first three also run a
# coordinator. Safe to rerun.
#
# Joining needs a Consul leader, and therefore two of the first three machines. With
# sequential provisioning, waiting would deadlock, so early machines retry in a
# background unit. The last machine waits and reports any error.
#
# NODE: this machine. MACHINES: all of them, as name=address.
set -euo pipefail

unit=redfleet-lab-join.service
no_consul=6 # redfleet's exit code
limit=600

main() {
  local join=(redfleet join --key /root/lab/fleet.key --proxy --install-engine --yes) names=() machine first code
  for machine in $MACHINES; do
    names+=("${machine%%=*}")
  done
  first=" ${names[*]:0:3} "
  if [[ $first == *" $NODE "* ]]; then
    join+=(--coordinator)
  fi
  systemctl stop "$unit" 2>/dev/null || true
  systemctl reset-failed "$unit" 2>/dev/null || true
  while true; do
    code=0
    "${join[@]}" || code=$?
    if ((code != no_consul)); then
      return "$code"
    fi
    if [[ $NODE != "${names[-1]}" ]]; then
      later "${join[@]}"
      return
    fi
    if ((SECONDS > limit)); then
      return "$code"
    fi
    sleep 1
  done
}

# later retries the command in the background until Consul is available.
later() {
  systemd-run --quiet --no-block --unit="$unit" --description="Join the redfleet lab" \
    --property=Type=oneshot --property=Restart=on-failure --property=RestartSec=1s \
    --property=RestartPreventExitStatus="1 3 5 64" --property=StartLimitIntervalSec=0 -- "$@"
  echo "This machine will join when Consul is available. To watch: journalctl -fu $unit"
}

main
