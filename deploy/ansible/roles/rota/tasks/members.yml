# Makes every host a member of the cluster.

- name: Enable the service, and start it on members
  ansible.builtin.systemd:
    name: rota
    enabled: true
    state: "{{ 'started' if rota_has_data else omit }}"
  register: rota_start
  ignore_errors: true

- name: Stop if the service has not started
  ansible.builtin.fail:
    msg: >-
      {{ rota_start.msg | trim }}
      If the node cannot start with a previous secret, {{ rota_manual_step }}. Then run the playbook again.
  when: rota_start is failed

- name: Create the cluster
  # The join file contains secrets, and is not needed. Its token is revoked below.
  ansible.builtin.shell: rota cluster bootstrap --systemd --join-file - >/dev/null
  when: rota_members | length == 0 and inventory_hostname == rota_sponsor
  changed_when: true

- name: Wait for a leader
  ansible.builtin.command: rota cluster status -o json
  register: rota_status
  # For some seconds, the members may still name a leader whose machine has been replaced.
  until: rota_status.rc == 0 and (rota_status.stdout | from_json).leader not in rota_newcomers | difference([rota_sponsor])
  retries: 10
  delay: 2
  changed_when: false
  ignore_errors: true
  delegate_to: "{{ rota_sponsor }}"
  run_once: true

- name: Stop if there is no leader
  ansible.builtin.fail:
    msg: >-
      The node {{ rota_sponsor }} has no leader. If its majority is permanently lost, read docs/repair/recovery.md,
      run `rota cluster recover` on a remaining node, and then run the playbook again.
  when: rota_status is failed
  run_once: true

- name: Add each new machine
  ansible.builtin.include_tasks: join.yml
  loop: "{{ rota_newcomers | difference([rota_sponsor]) }}"
  loop_control: {loop_var: rota_host}
  run_once: true

- name: Revoke the tokens of this run
  ansible.builtin.import_tasks: revoke.yml
