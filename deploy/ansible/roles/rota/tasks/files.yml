# Installs the configuration and the secrets, if they are valid on every machine.

# Before version 2.19, Ansible turns a text that looks like JSON into a mapping or a list. A text in base64 is safe from that.
- name: Read the secrets
  ansible.builtin.set_fact:
    rota_encoded_secrets: >-
      {% set secret = rota_secrets[item] -%}
      {% set text = secret | to_json if secret is mapping or secret | type_debug == 'list' else secret | string -%}
      {{ rota_encoded_secrets | combine({item: text | b64encode}) }}
  loop: "{{ rota_secrets | list }}"
  no_log: true

- name: Validate and install the files
  vars:
    rota_sources: "{{ lookup('rota_config_files', rota_config) }}"
  block:
    # A preview has installed no package on a new machine.
    - name: Validate the configuration, and compare it with the installed files
      rota_files: &files
        files: "{{ rota_sources.files | combine({'node.yaml': rota_node_text | b64encode}) }}"
        folders: "{{ rota_sources.folders }}"
        secrets: "{{ rota_encoded_secrets }}"
        drains: "{{ rota_drain }}"
        is_member: "{{ rota_has_data | default(false) }}"
        turn_folder: "{{ rota_turn_folder }}"
      check_mode: true
      register: rota_changes
      when: not ansible_check_mode or rota_installed.stdout != 'missing'

    # This comes first, because the next task forgets these instances.
    - name: Disable the instances of rota-drain@ that are no longer named
      ansible.builtin.systemd:
        name: rota-drain@{{ item }}.service
        enabled: false
        state: stopped
      loop: "{{ rota_changes.former_drains | default([]) }}"

    - name: Install the files
      rota_files: *files
      when: not ansible_check_mode
