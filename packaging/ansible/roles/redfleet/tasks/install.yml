---
# In check mode, a fresh host may lack the repository or python3-apt.
- name: Install redfleet from the host's repositories
  ansible.builtin.package:
    name: "{{ redfleet_package }}"
    state: present
  when: redfleet_package_file | length == 0
  ignore_errors: "{{ ansible_check_mode }}"

- name: Install redfleet from a file
  when: redfleet_package_file | length > 0
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ redfleet_package_file }}"
        dest: /var/cache/redfleet.deb
        owner: root
        mode: "0644"
      register: redfleet_copied

    - name: Install the copied package
      ansible.builtin.apt:
        deb: /var/cache/redfleet.deb
      when: not (ansible_check_mode and redfleet_copied is changed)
