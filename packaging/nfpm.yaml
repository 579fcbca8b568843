# Package contents for nfpm, which build.sh runs. ${STAGE} holds the build output.
# All modes are explicit, so they do not depend on the umask or the checkout.
name: redfleet
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
release: "1"
section: database
priority: optional
maintainer: The redfleet maintainers <redfleet@users.noreply.github.com>
homepage: https://github.com/redfleet/redfleet
description: |
  highly available Redis and Valkey on plain Linux hosts
  redfleet deploys and manages highly available Redis or Valkey: a master, its
  replicas, and the sentinels that monitor them.

  An agent on each node writes the configuration, runs the servers as systemd
  units and reports their state. A coordinator elects the first master, keeps
  the password consistent across nodes and verifies the deployment. They share
  state through Consul.

  No service starts until you run "redfleet join".

# The units need systemd 247 for LoadCredential=, and the scripts use sysusers and
# tmpfiles. The binary is static and has no dependencies.
depends:
  - systemd (>= 247)
# Not Recommends: apt would install Debian's redis-server automatically, which starts
# a server on 6379 (hazard E2). Hosts that run only a coordinator or the CLI need no
# engine. Elsewhere the operator chooses one, and "redfleet join" offers to install it.
suggests:
  - redis-server | valkey-server
  - consul
  - ca-certificates
  - keepalived

contents:
  - src: ${STAGE}/redfleet
    dst: /usr/bin/redfleet
    expand: true
    file_info: {mode: 0755}
  - src: systemd/*.service
    dst: /usr/lib/systemd/system/
    file_info: {mode: 0644}
  - src: packaging/sysusers.conf
    dst: /usr/lib/sysusers.d/redfleet.conf
    file_info: {mode: 0644}
  - src: packaging/tmpfiles.conf
    dst: /usr/lib/tmpfiles.d/redfleet.conf
    file_info: {mode: 0644}
  # Transparent hugepages have no sysctl, so systemd-tmpfiles configures them at boot.
  # This avoids an extra unit, and write access to /sys in the Redis unit.
  - src: internal/sys/kernel/redfleet-kernel.conf
    dst: /usr/lib/tmpfiles.d/redfleet-kernel.conf
    file_info: {mode: 0644}
  - src: internal/sys/kernel/60-redfleet.conf
    dst: /usr/lib/sysctl.d/60-redfleet.conf
    file_info: {mode: 0644}
  - src: packaging/needrestart.conf
    dst: /etc/needrestart/conf.d/redfleet.conf
    type: config|noreplace
    file_info: {mode: 0644}
  - src: packaging/logrotate.conf
    dst: /etc/logrotate.d/redfleet
    type: config|noreplace
    file_info: {mode: 0644}
  - src: ${STAGE}/etc/agent.toml
    dst: /etc/redfleet/agent.toml
    expand: true
    type: config|noreplace
    file_info: {mode: 0644}
  - src: ${STAGE}/etc/coordinator.toml
    dst: /etc/redfleet/coordinator.toml
    expand: true
    type: config|noreplace
    file_info: {mode: 0644}
  - src: ${STAGE}/etc/proxy.toml
    dst: /etc/redfleet/proxy.toml
    expand: true
    type: config|noreplace
    file_info: {mode: 0644}
  - src: ${STAGE}/man/*.1.gz
    dst: /usr/share/man/man1/
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/completion/redfleet.bash
    dst: /usr/share/bash-completion/completions/redfleet
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/completion/redfleet.zsh
    dst: /usr/share/zsh/vendor-completions/_redfleet
    packager: deb
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/completion/redfleet.zsh
    dst: /usr/share/zsh/site-functions/_redfleet
    packager: rpm
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/completion/redfleet.fish
    dst: /usr/share/fish/vendor_completions.d/redfleet.fish
    expand: true
    file_info: {mode: 0644}
  - src: packaging/prometheus/*.yml
    dst: /usr/share/redfleet/prometheus/
    file_info: {mode: 0644}
  - src: packaging/grafana/redfleet.json
    dst: /usr/share/redfleet/grafana/redfleet.json
    file_info: {mode: 0644}
  - src: packaging/spec.schema.json
    dst: /usr/share/redfleet/spec.schema.json
    file_info: {mode: 0644}
  - src: ${STAGE}/manual
    dst: /usr/share/doc/redfleet
    type: tree # build.sh sets the modes and times
    expand: true
  - src: ${STAGE}/copyright.Debian
    dst: /usr/share/doc/redfleet/copyright
    packager: deb
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/copyright
    dst: /usr/share/doc/redfleet/copyright
    packager: rpm
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/changelog.gz
    dst: /usr/share/doc/redfleet/changelog.gz
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/changelog.Debian.gz
    dst: /usr/share/doc/redfleet/changelog.Debian.gz
    packager: deb
    expand: true
    file_info: {mode: 0644}
  - src: packaging/lintian-overrides
    dst: /usr/share/lintian/overrides/redfleet
    packager: deb
    file_info: {mode: 0644}
  # rpm removes only the directories that a package lists.
  - {dst: /etc/redfleet, type: dir, packager: rpm, file_info: {mode: 0755}}
  - {dst: /usr/share/redfleet, type: dir, packager: rpm, file_info: {mode: 0755}}
  - {dst: /usr/share/redfleet/grafana, type: dir, packager: rpm, file_info: {mode: 0755}}
  - {dst: /usr/share/redfleet/prometheus, type: dir, packager: rpm, file_info: {mode: 0755}}

# Each script handles the arguments of both dpkg (a word) and rpm (the number of versions that remain installed).
scripts:
  preinstall: packaging/scripts/preinst
  postinstall: packaging/scripts/postinst
  preremove: packaging/scripts/prerm
  postremove: packaging/scripts/postrm

overrides:
  rpm:
    depends:
      - systemd >= 247
    suggests:
      - redis
      - consul

deb:
  # gzip unpacks in under half the time of xz. Debian 11's dpkg cannot read zstd.
  compression: gzip
rpm:
  buildhost: redfleet # the default is this host's name
