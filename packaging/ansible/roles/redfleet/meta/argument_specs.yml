---
argument_specs:
  main:
    short_description: Install redfleet and join hosts to a fleet that uses an existing Consul
    description:
      - Relative paths on the control host start at the playbook's directory.
      - The role uses pipelining, so that secrets are not written to the remote user's home directory. This requires
        sudo without requiretty, and does not work with the become method su.
    options:
      redfleet_fleet:
        description: Name of the fleet.
        type: str
        required: true
      redfleet_dir:
        description: Directory on the control host for the fleet key, derived keys and tokens. Keep it between runs.
          After a key rotation, replace fleet.key in it, and delete keys/ and proxy.key.
        type: str
        required: true
      redfleet_nodes:
        description: Inventory hosts that run an agent. The default is the group redfleet.
        type: list
        elements: str
      redfleet_coordinators:
        description: Nodes that also run a coordinator and get the fleet key. The default is the first three nodes.
          Before you make a node that was added later a coordinator, update the coordinator policy in Consul from
          policies/coordinator.hcl.new.
        type: list
        elements: str
      redfleet_proxies:
        description: Inventory hosts that run a proxy. They need not be nodes.
        type: list
        elements: str
        default: []
      redfleet_node:
        description: Name of the node or proxy. Set it in the inventory. The default is inventory_hostname_short.
        type: str
      redfleet_address:
        description: IP address of the node. Set it in the inventory. The default is ansible_host.
        type: str
      redfleet_zone:
        description: Zone of the node and of its proxy. Set it in the inventory. To change it, add --force to
          redfleet_join_args.
        type: str
        default: ""
      redfleet_consul_node:
        description: Name of the Consul agent on a proxy's host, for the proxy's token. The default is the proxy's name.
        type: str
      redfleet_package:
        description: Package to install from the host's repositories, optionally with a version.
        type: str
        default: redfleet
      redfleet_package_file:
        description: A .deb file on the control host, to install instead of redfleet_package.
        type: str
        default: ""
      redfleet_engine:
        description: Engine that the nodes need, and that the generated spec uses.
        type: str
        choices: [redis, valkey]
        default: redis
      redfleet_tls:
        description: Make a new fleet require TLS for its first group, its proxies and its web UI. It has no effect once
          redfleet_dir has a hosts.toml, whose keys secure and optional_client_certs then decide.
        type: bool
        default: true
      redfleet_allow_open_consul:
        description: Create a new fleet even if Consul lets anyone change it without a token. An existing fleet does not need it.
        type: bool
        default: false
      redfleet_install_engine:
        description: Install the engine if it is missing.
        type: bool
        default: true
      redfleet_join_args:
        description: More arguments for redfleet join, such as --local, or --force to replace a key, token or
          certificate.
        type: list
        elements: str
        default: []
      redfleet_consul:
        description: Address of Consul on each host. Prefix it with https:// for TLS.
        type: str
        default: 127.0.0.1:8500
      redfleet_consul_tls:
        description: Consul's TLS variables on each host. The files must exist there.
        type: dict
        default: {}
        options: &tls
          CONSUL_CACERT:
            description: File with the CA certificate.
            type: str
          CONSUL_CLIENT_CERT:
            description: File with the client certificate.
            type: str
          CONSUL_CLIENT_KEY:
            description: File with the client key.
            type: str
          CONSUL_TLS_SERVER_NAME:
            description: Name in Consul's certificate.
            type: str
      redfleet_control_consul:
        description: Address of Consul from the control host. The default is redfleet_consul.
        type: str
      redfleet_control_consul_tls:
        description: Consul's TLS variables on the control host. The default is redfleet_consul_tls.
        type: dict
        options: *tls
      redfleet_management_token_file:
        description: File on the control host (mode 0600) with a Consul token that may write ACLs and read all nodes.
          Set it if, and only if, Consul has ACLs. The file is read only when a token must be created.
        type: str
        default: ""
      redfleet_spec:
        description: Spec on the control host. If set, the role applies it once all hosts of the play have joined, and
          waits until its groups are verified and the proxies are ready.
        type: str
        default: ""
      redfleet_apply_args:
        description: More arguments for redfleet apply, such as --yes to allow a rolling restart.
        type: list
        elements: str
        default: []
