---
- name: Create the missing files on the control host
  delegate_to: localhost
  become: false
  environment: "{{ redfleet_control_consul_tls }}"
  vars:
    ansible_become: false
  throttle: 1  # the first host creates the files that all hosts share
  block:
    - name: Run redfleet init
      ansible.builtin.command:
        argv: "{{ ['redfleet', 'init'] + redfleet_init_flags + redfleet_tls_flags + redfleet_creation_flags + redfleet_as_manager }}"
      vars:
        redfleet_init_flags:
          - --dir={{ redfleet_path }}
          - --engine={{ redfleet_engine }}
          - --nodes={{ redfleet_addresses.items() | map('join', '=') | join(',') }}
        redfleet_tls_flags: "{{ [] if redfleet_tls | bool else ['--tls=false'] }}"
        # init creates the recovery policy last, so an interrupted run is repeated.
        redfleet_policies: "{{ redfleet_addresses | map('regex_replace', '^', 'agent-') | list + ['recovery'] }}"
        redfleet_prefix: "{{ redfleet_path }}/{{ 'tokens' if redfleet_has_acls else 'policies' }}/"
        redfleet_suffix: "{{ '.token' if redfleet_has_acls else '.hcl' }}"
      run_once: true  # noqa run-once[task]
      when: "[redfleet_prefix] | product(redfleet_policies, [redfleet_suffix]) | map('join') | reject('exists') | list != []"
      changed_when: true

    - name: Create the node key
      ansible.builtin.command:
        argv: "{{ ['redfleet', 'key', 'machine', redfleet_name, '--dir', redfleet_path ~ '/keys'] + redfleet_as_operator }}"
        creates: "{{ redfleet_path }}/keys/{{ redfleet_name }}.key"
      when: redfleet_is_node and not redfleet_is_coordinator

    - name: Create the proxy key
      ansible.builtin.command:
        argv: "{{ ['redfleet', 'key', 'proxy', redfleet_path ~ '/proxy.key'] + redfleet_as_operator }}"
        creates: "{{ redfleet_path }}/proxy.key"
      when: redfleet_is_proxy

    - name: Create the proxy token
      ansible.builtin.command:
        argv: "{{ ['redfleet', 'proxy', 'policy', redfleet_name] + redfleet_policy_flags + redfleet_as_manager }}"
        creates: "{{ redfleet_path }}/tokens/proxy-{{ redfleet_name }}.token"
      vars:
        redfleet_policy_flags:
          - --create={{ redfleet_path }}/tokens/proxy-{{ redfleet_name }}.token
          - --consul-node={{ redfleet_consul_node | default(redfleet_name) }}
      when: redfleet_is_proxy and redfleet_has_acls
