---
- name: Check the inventory
  ansible.builtin.assert:
    that:
      - redfleet_is_node or redfleet_is_proxy
      - redfleet_addresses | length == redfleet_nodes | length
    fail_msg: Each host must be in redfleet_nodes or redfleet_proxies, and each node needs its own name (redfleet_node).
    quiet: true

- name: Set up the fleet
  vars:
    # Without pipelining, Ansible writes each task's arguments to the remote user's home directory.
    ansible_pipelining: true
    ansible_ssh_pipelining: true
  block:
    - name: Create the keys and tokens
      ansible.builtin.import_tasks: init.yml

    - name: Install the package
      ansible.builtin.import_tasks: install.yml

    - name: Join the fleet
      ansible.builtin.import_tasks: join.yml
      when: not ansible_check_mode

    - name: Apply the spec
      ansible.builtin.import_tasks: apply.yml
      when:
        - redfleet_spec | length > 0
        - not ansible_check_mode
        - ansible_play_hosts | length == ansible_play_hosts_all | length  # no host has failed
        - ansible_play_hosts_all[-1] in ansible_play_batch  # the last batch of a play with serial
