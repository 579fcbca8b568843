---
- name: Join with secrets in a temporary directory
  block:
    - name: Create the directory for the secrets
      ansible.builtin.file:
        path: "{{ redfleet_staging }}"
        state: directory
        owner: root
        mode: "0700"
      changed_when: false

    # The copy module would stage each file in the remote user's home directory.
    - name: Send the keys and tokens
      ansible.builtin.command:
        argv: [install, -m, "600", /dev/stdin, "{{ redfleet_staging }}/{{ item.flag }}"]
        stdin: "{{ lookup('file', redfleet_path ~ '/' ~ item.file) }}"
      loop: "{{ redfleet_secrets | selectattr('needed') }}"
      no_log: true
      changed_when: false

    - name: Run redfleet join
      ansible.builtin.command:
        argv: >-
          {{ ['redfleet', 'join', '--if-changed', '-o', 'json']
          + ['--fleet', redfleet_fleet, '--node', redfleet_name, '--consul', redfleet_consul]
          + (['--address', redfleet_addresses[redfleet_name], '--engine', redfleet_engine] if redfleet_is_node else [])
          + (['--install-engine'] if redfleet_is_node and redfleet_install_engine | bool else [])
          + (['--zone', redfleet_zone | string] if redfleet_zone else [])
          + (['--coordinator'] if redfleet_is_coordinator else [])
          + (['--proxy'] if redfleet_is_proxy else [])
          + (['--require-tls'] if redfleet_secure and (redfleet_is_coordinator or redfleet_is_proxy) else [])
          + (['--optional-client-certs'] if redfleet_optional_certs and redfleet_is_proxy else [])
          + redfleet_flags | map('regex_replace', '^', '--') | zip(redfleet_flags) | flatten
          + redfleet_join_args }}
        chdir: "{{ redfleet_staging }}"
      vars:
        redfleet_flags: "{{ redfleet_secrets | selectattr('needed') | map(attribute='flag') }}"
      environment: "{{ redfleet_consul_tls }}"
      register: redfleet_joined
      changed_when: redfleet_joined.rc == 0 and (redfleet_joined.stdout | from_json).changed
  always:
    - name: Remove the secrets
      ansible.builtin.file:
        path: "{{ redfleet_staging }}"
        state: absent
      changed_when: false
