# Installs the secrets, and then the configuration if it is valid on every machine.

- name: Save the secrets
  ansible.builtin.copy:
    content: "{{ rota_secrets[item] | string }}"
    dest: /etc/rota/{{ item }}
    mode: "0600"
  loop: "{{ rota_secrets | list }}"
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
    stdin: "{{ rota_config_text | regex_replace('\\bnode[.]yaml', 'node.yaml.draft.tmp') }}"
  register: rota_validation
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop if the configuration is invalid
  ansible.builtin.fail:
    msg: "{{ rota_validation.stderr_lines }}"
  when: rota_validation.rc != 0

- name: Install node.yaml
  ansible.builtin.copy:
    content: "{{ rota_node_text }}"
    dest: /etc/rota/node.yaml
    mode: "0644"

- name: Install rota.yaml
  ansible.builtin.copy:
    src: "{{ rota_config }}"
    dest: /etc/rota/rota.yaml
    mode: "0644"
  diff: false # the file may contain a secret; `rota config diff` hides those
  register: rota_config_copy
