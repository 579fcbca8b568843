# What is in the packages; build.sh calls nfpm with it. ${STAGE} is the folder of
# what was built for them, and every mode is written down, so that neither umask
# nor checkout count.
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
  highly available Redis and Valkey on plain machines
  redfleet turns machines into highly available Redis (or Valkey) and keeps them
  so: a master, its replicas, and the sentinels that watch them.
  .
  An agent on each machine writes the configuration, runs the servers as units
  of systemd and reports what it sees; a coordinator elects the first master,
  keeps one password the same everywhere and verifies what came up. They meet in
  Consul.
  .
  Installing this package starts nothing: "redfleet join" does.

# The units need what systemd has since 247 (LoadCredential=), and the scripts its
# sysusers and tmpfiles; the binary is static and needs nothing.
depends:
  - systemd (>= 247)
# Not recommended: apt would install Debian's redis-server without being asked, and
# that starts a server on 6379 at once (hazard E2). A machine that only runs a
# coordinator or only looks needs no engine, and which one it is, the operator
# says: "redfleet join" offers to install it.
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
  # Transparent hugepages have no sysctl; systemd-tmpfiles writes them at boot. A
  # unit of our own would be one more thing that runs, and a line in a Redis unit
  # would need write access to /sys there.
  - src: internal/kernel/redfleet-kernel.conf
    dst: /usr/lib/tmpfiles.d/redfleet-kernel.conf
    file_info: {mode: 0644}
  - src: internal/kernel/60-redfleet.conf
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
  - src: ${STAGE}/copyright
    dst: /usr/share/doc/redfleet/copyright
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

# The .rpm has no scripts: systemd's own file triggers make the user and the folders
# and read the units. An upgrade restarts nothing there.
overrides:
  rpm:
    depends:
      - systemd >= 247
    suggests:
      - redis
      - consul
  deb:
    scripts:
      preinstall: packaging/scripts/preinst
      postinstall: packaging/scripts/postinst
      preremove: packaging/scripts/prerm
      postremove: packaging/scripts/postrm

deb:
  compression: xz
