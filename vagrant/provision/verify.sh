#!/usr/bin/env bash
# Runs on the last lab machine. Applies the spec from `redfleet init`, waits until the
# group is serving, and prints the result of `redfleet verify`. Safe to rerun.
set -euo pipefail

export REDFLEET_FLEET=lab
# The other machines may still be installing.
limit=600

main() {
  # Single-core machines run two cluster instances only if the spec says so.
  sed -i 's/^# instances = 2$/instances = 2/' /root/lab/fleet.toml
  # The lab shows Sentinel at work, which does not choose the master of a synchronous group.
  sed -i 's/^# durability = "fast"$/durability = "fast"/' /root/lab/fleet.toml
  until_good "6" "Consul has no leader; it needs two of the first three machines" \
    redfleet apply /root/lab/fleet.toml --allow-open-consul
  until_good "3 6" "The group is not verified" redfleet verify
  # The checks include a proxy only once it has the group's route, and then fail until it has found the master.
  until_good "3" "The proxy is not ready" redfleet proxy --ready
  redfleet status || (($? == 3))
  redfleet verify --wait --timeout "${limit}s"
}

# until_good retries a command while its exit code is in CODES. On any other failure,
# or at the time limit, it prints the last output.
until_good() { # until_good CODES WHAT-IS-WRONG COMMAND…
  local codes=" $1 " wrong=$2 said code
  shift 2
  while true; do
    code=0
    said=$("$@" 2>&1) || code=$?
    if ((code == 0)); then
      return
    fi
    if ((SECONDS > limit)) || [[ $codes != *" $code "* ]]; then
      printf '%s\n\n%s (after %d s). Current status:\n' "$said" "$wrong" "$SECONDS" >&2
      redfleet status >&2 || true
      echo "If a node is missing, check its logs: journalctl -u redfleet-lab-join -u redfleet-agent" >&2
      return 1
    fi
    sleep 0.5
  done
}

main
