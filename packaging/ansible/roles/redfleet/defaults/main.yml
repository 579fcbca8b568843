---
# meta/argument_specs.yml describes these variables. redfleet_fleet and redfleet_dir are required.
redfleet_nodes: "{{ groups['redfleet'] | default([]) }}"
redfleet_coordinators: "{{ redfleet_nodes[:3] }}"
redfleet_proxies: []
redfleet_zone: ""
redfleet_tls: true
redfleet_allow_open_consul: false

redfleet_package: redfleet
redfleet_package_file: ""
redfleet_engine: redis
redfleet_install_engine: true
redfleet_join_args: []

redfleet_consul: 127.0.0.1:8500
redfleet_consul_tls: {}
redfleet_control_consul: "{{ redfleet_consul }}"
redfleet_control_consul_tls: "{{ redfleet_consul_tls }}"
redfleet_management_token_file: ""

redfleet_spec: ""
redfleet_apply_args: []
