---
- name: Apply the spec and wait until it is verified
  ansible.builtin.command:
    argv: "{{ ['redfleet', 'apply', redfleet_spec, '--wait', '-o', 'json'] + redfleet_as_operator + redfleet_creation_flags + redfleet_apply_args }}"
  environment: "{{ redfleet_control_consul_tls }}"
  delegate_to: localhost
  run_once: true  # noqa run-once[task]
  become: false
  vars:
    ansible_become: false
  register: redfleet_applied
  changed_when: redfleet_applied.rc == 0 and (redfleet_applied.stdout | from_json).changed

# A new group is verified shortly before the proxies receive its route.
- name: Wait until the proxy accepts clients
  ansible.builtin.command:
    argv: [redfleet, proxy, --ready]
  register: redfleet_ready
  until: redfleet_ready.rc == 0
  retries: 30
  delay: 1
  changed_when: false
  when: redfleet_is_proxy
