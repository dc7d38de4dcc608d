# Puts the package and the files in force.

# This reload fails if the edit needs a restart, or if another file is newer. The tasks below handle both cases, and
# the dry run reports any other error.
- name: Reload the edited configuration
  ansible.builtin.command: rota reload
  when: rota_has_data and rota_config_copy is changed
  failed_when: false

# The reasons for a restart are read from the machine, so that they survive an interrupted run.
- name: Look for files that have changed since the service started
  ansible.builtin.command:
    argv: "{{ ['find'] + rota_read_at_start + ['-newer', '/run/systemd/units/invocation:rota.service'] }}"
  vars:
    rota_read_at_start: "{{ (['node.yaml'] + rota_secrets | list) | map('regex_replace', '^', '/etc/rota/') | list }}"
  register: rota_newer_files
  changed_when: false

- name: Read the status of each node
  ansible.builtin.command: rota cluster status -o json
  register: rota_status
  until: rota_status.rc == 0
  retries: 10
  delay: 2
  changed_when: false

- name: Check that all nodes are in the same cluster
  ansible.builtin.assert:
    that: rota_clusters | unique | length == 1
    fail_msg: "The hosts {{ ansible_play_batch }} are in the clusters {{ rota_clusters }}. Read docs/repair/recovery.md."
    quiet: true
  vars:
    rota_clusters: >-
      {{ ansible_play_batch | map('extract', hostvars, ['rota_status', 'stdout']) | map('from_json')
         | map(attribute='cluster') | list }}
  run_once: true

- name: Decide which nodes need an upgrade or a restart
  ansible.builtin.set_fact:
    rota_needs_upgrade: "{{ rota_is_outdated }}"
    rota_needs_restart: "{{ rota_is_outdated or rota_newer_files.stdout != '' or rota_edit_waits }}"
    rota_leads: "{{ (rota_status.stdout | from_json).leading }}"
  vars:
    rota_is_outdated: "{{ rota_has_data and rota_installed.stdout == 'different' }}"
    rota_troubles: "{{ (rota_status.stdout | from_json).trouble_kinds | default([]) }}"
    rota_edit_waits: "{{ rota_troubles | intersect(rota_restart_troubles) | length > 0 }}"

# If a node is down already, the restart of another node could cost the cluster its majority.
- name: Check that all nodes answer before a restart
  when: rota_to_restart | length > 0
  run_once: true
  vars:
    rota_all_answer: >-
      {{ rota_before.stdout != '' and (rota_before.stdout | from_json).members | rejectattr('answers') | list == [] }}
  block:
    - name: Verify the cluster before a restart
      ansible.builtin.command: rota cluster verify -o json
      register: rota_before
      until: rota_all_answer | bool
      retries: 10
      delay: 2
      changed_when: false
      failed_when: false

    # With failed_when, Ansible continues after the last retry.
    - name: Stop if a node does not answer
      ansible.builtin.fail:
        msg: >-
          The role restarts no node while a node does not answer. Repair or remove that node, and run the playbook again:
          {{ (rota_before.stdout | from_json).problems | join('; ') if rota_before.stdout else rota_before.stderr }}
      when: not rota_all_answer | bool

- name: Restart one node at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ rota_to_restart }}"
  loop_control: {loop_var: rota_host}
  run_once: true

- name: Compare the file with the configuration in force
  ansible.builtin.command: rota reload --dry-run -o json
  register: rota_dry_run
  changed_when: false

- name: Put the file in force
  ansible.builtin.command: rota reload --force
  when: (rota_dry_run.stdout | from_json).edit.changes | length > 0
  throttle: 1

- name: Verify the cluster
  ansible.builtin.command: rota cluster verify
  register: rota_verification
  until: rota_verification.rc == 0
  retries: 30
  delay: 2
  when: (rota_newcomers + rota_to_restart) | length > 0
  changed_when: false
  run_once: true
