# A problem that exists before the run does not stop the run, so that an edit can be applied during an outage.

# All members are asked, because any member may be stopped.
- name: Verify the cluster before any change
  ansible.builtin.command: rota cluster verify -o json
  register: rota_baseline
  when: rota_has_data
  check_mode: false
  changed_when: false
  failed_when: false

- name: Remember the problems that exist already
  ansible.builtin.set_fact:
    rota_known: "{{ rota_old_texts + rota_old_ids + rota_expected_ids }}"
  vars:
    rota_reports: "{{ rota_members | map('extract', hostvars, ['rota_baseline', 'stdout']) | select | map('from_json') | list }}"
    rota_old_texts: "{{ rota_reports | map(attribute='problems') | flatten }}"
    rota_old_findings: "{{ rota_reports | map(attribute='findings', default=[]) | flatten }}"
    rota_old_ids: "{{ rota_old_findings | map(attribute='id') | list }}"

    # A node that is down or new will have the problems of the other nodes, such as a zone that refuses updates.
    # An id begins with its node, so ams/cannot_write/… also excuses sto/cannot_write/… if sto has not answered.
    rota_present: "{{ rota_reports | map(attribute='members') | flatten | selectattr('answers') | map(attribute='name') | list }}"
    rota_absent: "{{ groups[rota_group] | difference(rota_present) }}"
    rota_ids_without_node: >-
      {{ rota_old_findings | selectattr('node', 'in', rota_present) | map(attribute='id') | map('regex_replace', '^[^/]+', '') | list }}
    rota_expected_ids: "{{ rota_absent | product(rota_ids_without_node) | map('join') | list }}"
  run_once: true
