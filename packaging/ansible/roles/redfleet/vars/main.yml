---
# Values derived from the role's arguments. Do not override them.
redfleet_name: "{{ redfleet_node | default(inventory_hostname_short) }}"
redfleet_is_node: "{{ inventory_hostname in redfleet_nodes }}"
redfleet_is_coordinator: "{{ redfleet_is_node and inventory_hostname in redfleet_coordinators }}"
redfleet_is_proxy: "{{ inventory_hostname in redfleet_proxies }}"
redfleet_has_acls: "{{ redfleet_management_token_file | length > 0 }}"

# Node addresses by node name.
redfleet_addresses: >-
  {%- set addresses = {} -%}
  {%- for host in redfleet_nodes | map('extract', hostvars) -%}
  {%- set name = host.redfleet_node | default(host.inventory_hostname_short) -%}
  {%- set address = host.redfleet_address | default(host.ansible_host) | default(host.inventory_hostname) -%}
  {%- set _ = addresses.update({name: address}) -%}
  {%- endfor -%}
  {{ addresses }}

redfleet_path: "{{ [playbook_dir, redfleet_dir | expanduser] | path_join }}"
redfleet_staging: /run/redfleet-ansible

# init records in hosts.toml whether a fleet requires TLS, so that a later version of the role does not change that.
redfleet_hosts_file: "{{ lookup('file', redfleet_path ~ '/hosts.toml', errors='ignore') | default('', true) }}"
redfleet_secure: "{{ redfleet_hosts_file is search('(?m)^secure *= *true') }}"
redfleet_optional_certs: "{{ redfleet_hosts_file is search('(?m)^optional_client_certs *= *true') }}"

# Arguments of the commands on the control host.
redfleet_creation_flags: "{{ ['--allow-open-consul'] if redfleet_allow_open_consul | bool else [] }}"
redfleet_as_manager:
  - --fleet={{ redfleet_fleet }}
  - --consul={{ redfleet_control_consul }}
  - --token-file={{ redfleet_management_token_file | expanduser }}
redfleet_as_operator:
  - --fleet={{ redfleet_fleet }}
  - --consul={{ redfleet_control_consul }}
  - --token-file={{ redfleet_path ~ '/tokens/operator.token' if redfleet_has_acls else '' }}
  - --key={{ redfleet_path }}/fleet.key

# The flags of redfleet join that take a secret, each with its file in redfleet_path.
redfleet_secrets:
  - flag: key
    file: "{{ 'fleet.key' if redfleet_is_coordinator else 'keys/' ~ redfleet_name ~ '.key' }}"
    needed: "{{ redfleet_is_node }}"
  - flag: token-file
    file: tokens/agent-{{ redfleet_name }}.token
    needed: "{{ redfleet_is_node and redfleet_has_acls }}"
  - flag: coordinator-token-file
    file: tokens/coordinator.token
    needed: "{{ redfleet_is_coordinator and redfleet_has_acls }}"
  - flag: proxy-key
    file: proxy.key
    needed: "{{ redfleet_is_proxy }}"
  - flag: proxy-token-file
    file: tokens/proxy-{{ redfleet_name }}.token
    needed: "{{ redfleet_is_proxy and redfleet_has_acls }}"
