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
    rota_known: >-
      {{ rota_reports | map(attribute='problems') | flatten
         + rota_reports | map(attribute='findings', default=[]) | flatten | map(attribute='id') | list }}
  vars:
    rota_reports: "{{ rota_members | map('extract', hostvars, ['rota_baseline', 'stdout']) | select | map('from_json') | list }}"
  run_once: true
