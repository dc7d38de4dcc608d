# Says what a run without --check would do after it has installed the files.

- name: Show what would happen to each node
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would {{ rota_action }}"
  vars:
    rota_action: >-
      {{ 'be installed. Its files were not validated, because that needs the package' if rota_installed.stdout == 'missing'
         else 'be installed' if not rota_has_data
         else 'be upgraded' if rota_is_outdated
         else 'be restarted' if rota_changes.needs_restart or rota_changes.restart_keys or rota_edit_waits
         else 'not be restarted' }}
    rota_edit_waits: >-
      {{ ((rota_baseline.stdout or '{}') | from_json).members | default([]) | selectattr('name', 'eq', inventory_hostname)
         | map(attribute='trouble_kinds', default=[]) | flatten | intersect(rota_restart_troubles) | length > 0 }}
  changed_when: rota_action != 'not be restarted'
