# A group of three Redis servers with sentinels, and a proxy on 127.0.0.1:6379. See docs/guides/containers.md.
name: redfleet

x-settings: &settings
  REDFLEET_FLEET: shop
  REDFLEET_KEY_FILE: /shared/fleet.key
  # The coordinator serves the fleet's state here without authentication. Never publish this port.
  REDFLEET_CONSUL_ADDRESS: &store 172.30.79.10:8500
  CONSUL_HTTP_ADDR: *store # for commands

x-service: &service
  user: "999:999"
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]

x-member: &member
  <<: *service
  image: &engine ${REDIS_IMAGE:-docker.io/library/redis:8}
  entrypoint: [/shared/redfleet, run]
  read_only: true
  stop_grace_period: 10m # a switchover, then a save: allow 2 minutes and 1 more per GB
  depends_on: [coordinator]

x-member-settings: &member-settings
  <<: *settings
  REDFLEET_DATA_DIR: /data/redfleet

services:
  # Copies redfleet to a volume, from which it runs in the engine's image.
  install:
    image: &redfleet ${REDFLEET_IMAGE:-localhost/redfleet:dev}
    command: [run, --install, /data]
    network_mode: none
    volumes: ["shared:/data"]

  coordinator:
    <<: *service
    image: *engine # it validates the spec with the engine
    entrypoint: [/shared/redfleet, run, coordinator, --store, /data/store, --spec, /fleet.toml]
    environment: {<<: *settings, REDFLEET_NAME: coordinator}
    volumes: ["shared:/shared", "coordinator:/data", "./compose-fleet.toml:/fleet.toml:ro,z"]
    networks: {default: {ipv4_address: 172.30.79.10}}
    depends_on: {install: {condition: service_completed_successfully}}

  n1:
    <<: *member
    environment: {<<: *member-settings, REDFLEET_NODE: n1, REDFLEET_ADDRESS: &n1 172.30.79.11}
    volumes: ["shared:/shared:ro", "n1:/data"]
    networks: {default: {ipv4_address: *n1}}

  n2:
    <<: *member
    environment: {<<: *member-settings, REDFLEET_NODE: n2, REDFLEET_ADDRESS: &n2 172.30.79.12}
    volumes: ["shared:/shared:ro", "n2:/data"]
    networks: {default: {ipv4_address: *n2}}

  n3:
    <<: *member
    environment: {<<: *member-settings, REDFLEET_NODE: n3, REDFLEET_ADDRESS: &n3 172.30.79.13}
    volumes: ["shared:/shared:ro", "n3:/data"]
    networks: {default: {ipv4_address: *n3}}

  proxy:
    <<: *service
    image: *redfleet
    command: [run, proxy]
    read_only: true
    environment:
      <<: *settings
      REDFLEET_NAME: proxy
      REDFLEET_ADDRESS: &proxy 172.30.79.20
      REDFLEET_STATE_DIR: /data/state
      REDFLEET_IN_DOUBT: close
    volumes: ["shared:/shared:ro", "proxy:/data"]
    networks: {default: {ipv4_address: *proxy}}
    ports: ["127.0.0.1:6379:7379"]
    depends_on: [coordinator]

volumes: {shared: {}, coordinator: {}, n1: {}, n2: {}, n3: {}, proxy: {}}

# Members are identified by address, so the addresses are fixed. Other containers get theirs from ip_range.
networks:
  default:
    ipam: {config: [{subnet: 172.30.79.0/24, ip_range: 172.30.79.128/25}]}
