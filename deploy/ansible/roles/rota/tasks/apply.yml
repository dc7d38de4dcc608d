# Puts the package and the files in force.

# This reload fails if the edit needs a restart, or if another file is newer. The tasks below handle both cases, and
# the dry run reports any other error.
- name: Reload the edited configuration
  ansible.builtin.command: rota reload
  when: rota_has_data and rota_changes is changed
  changed_when: true
  failed_when: false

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
    rota_needs_restart: "{{ rota_is_outdated or rota_changes.needs_restart or rota_edit_waits }}"
    rota_leads: "{{ (rota_status.stdout | from_json).leading }}"
  vars:
    rota_troubles: "{{ (rota_status.stdout | from_json).trouble_kinds | default([]) }}"
    rota_edit_waits: "{{ rota_troubles | intersect(rota_restart_troubles) | length > 0 }}"

# If a node is down already, the restart of another node could cost the cluster its majority.
- name: Check that all nodes answer before a restart
  when: rota_to_restart | length > 0
  run_once: true
  block:
    - name: Verify the cluster before a restart
      ansible.builtin.command: rota cluster verify -o json
      register: rota_verification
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
          {{ rota_report.problems | join('; ') }}.
          If a changed secret cannot wait, do this on one node at a time, although the cluster may lack its majority
          during each restart: {{ rota_manual_step }}.
      when: not rota_all_answer | bool

- name: Restart one node at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ rota_to_restart }}"
  loop_control: {loop_var: rota_host, index_var: rota_turn}
  run_once: true

- name: Compare the file with the configuration in force
  ansible.builtin.command: rota reload --dry-run -o json
  register: rota_dry_run
  changed_when: false

- name: Put the file in force
  ansible.builtin.command: rota reload --force
  when: (rota_dry_run.stdout | from_json).edit.changes | length > 0
  changed_when: true
  throttle: 1

# An edit applies to all nodes at once, so the role can only verify it afterwards.
- name: Verify the result
  run_once: true
  vars:
    rota_excused_nodes: "{{ rota_unseen }}" # they lack the edit
    rota_excused_kinds: []
  block:
    - name: Verify the cluster
      ansible.builtin.command: rota cluster verify -o json
      register: rota_verification
      until: rota_new_problems | length == 0
      retries: 30
      delay: 2
      changed_when: false
      failed_when: false

    - name: Stop if the cluster has new problems
      ansible.builtin.fail:
        msg: >-
          The cluster has new problems, and your files are in force. Remove the cause, or revert your edit and run the
          playbook again: {{ rota_new_problems | join('; ') }}
      when: rota_new_problems | length > 0

    - name: Show the problems that this run has not caused
      ansible.builtin.debug:
        msg: "{{ rota_report.problems | map('regex_replace', '^', 'WARNING: ') | list }}"
      when: rota_report.problems | length > 0

# The drop-in of a secret stays. Without its empty default, a LoadCredential line in another drop-in, such as join.conf,
# would keep rota from starting.
- name: Remove the secrets that are no longer named
  ansible.builtin.file:
    path: /etc/rota/{{ item }}
    state: absent
  loop: "{{ rota_changes.former_secrets }}"

- name: Forget the removed secrets
  ansible.builtin.copy:
    content: "{{ rota_changes.manifest | to_json }}"
    dest: /etc/rota/.ansible.json
    mode: "0644"
  when: rota_changes.former_secrets | length > 0
