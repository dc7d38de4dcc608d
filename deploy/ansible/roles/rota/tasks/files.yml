# Installs the secrets, and then the configuration if it is valid on every machine.

- name: Save the secrets
  ansible.builtin.copy:
    content: "{{ rota_secrets[item] | string }}"
    dest: /etc/rota/{{ item }}
    mode: "0600"
    backup: true
  loop: "{{ rota_secrets | list }}"
  register: rota_saved_secrets
  no_log: true
  diff: false

- name: Let systemd pass the secrets to rota
  ansible.builtin.command:
    argv: [rota, secret, add, "{{ item }}"]
    creates: /etc/systemd/system/rota.service.d/secret-{{ item }}.conf
  loop: "{{ rota_secrets | list }}"

# The two files are valid only together, so the new rota.yaml is read with a draft of the new node.yaml.
# Here and below, a task with no_log leaves its error to the next task, because no_log would hide the error too.
- name: Validate the configuration
  ansible.builtin.shell:
    cmd: |
      trap 'rm -f /etc/rota/node.yaml.draft.tmp' EXIT
      (umask 022; printf %s {{ rota_node_text | quote }} >/etc/rota/node.yaml.draft.tmp) || exit
      rota validate --as /etc/rota/rota.yaml -
    stdin: "{{ rota_config_text | regex_replace('(?<![\\w.-])node[.]yaml', 'node.yaml.draft.tmp') }}"
  register: rota_validation
  changed_when: false
  failed_when: false
  no_log: true

# A node would otherwise read a malformed secret at its next start.
- name: Restore the old secrets if the configuration is invalid anywhere, and otherwise delete them
  ansible.builtin.command:
    argv: "{{ ['mv', item.backup_file, item.dest] if rota_is_invalid else ['rm', item.backup_file] }}"
  vars:
    rota_is_invalid: "{{ ansible_play_batch | map('extract', hostvars, ['rota_validation', 'rc']) | max > 0 }}"
  loop: "{{ rota_saved_secrets.results | selectattr('backup_file', 'defined') | list }}"
  no_log: true

# Unlike fail, assert prints each line of its message on a separate line.
- name: Stop if the configuration is invalid
  ansible.builtin.assert:
    that: rota_validation.rc == 0
    fail_msg: "{{ rota_validation.stderr_lines }}"
  when: rota_validation.rc != 0

- name: Install node.yaml
  ansible.builtin.copy:
    content: "{{ rota_node_text }}"
    dest: /etc/rota/node.yaml
    mode: "0644"
    backup: true # a file that was written by hand may have settings that rota_node lacks
  diff: false

# The package has created this file, and the file keeps its owner and its mode.
- name: Install rota.yaml
  ansible.builtin.copy:
    src: "{{ rota_config }}"
    dest: /etc/rota/rota.yaml
  diff: false # the file may contain a secret; `rota config diff` hides those
  register: rota_config_copy
