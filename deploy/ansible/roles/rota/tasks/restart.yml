# Upgrades or restarts rota_host.

- name: Restart {{ rota_host }}
  delegate_to: "{{ rota_host }}"
  block:
    - name: Make another node the leader in place of {{ rota_host }}
      ansible.builtin.command: rota cluster transfer
      when: hostvars[rota_host].rota_leads and (rota_status.stdout | from_json).voters > 1

    - name: Upgrade the package, which restarts rota on {{ rota_host }}
      ansible.builtin.apt:
        deb: "{{ rota_package_copy }}"
      when: hostvars[rota_host].rota_needs_upgrade

    - name: Restart rota on {{ rota_host }}
      ansible.builtin.systemd:
        name: rota
        state: restarted
      when: not hostvars[rota_host].rota_needs_upgrade

    # The nodes that still wait for their restart report that as a problem, so only further problems count.
    - name: Verify the cluster after the restart of {{ rota_host }}
      ansible.builtin.command: rota cluster verify -o json
      register: rota_after
      until:
        - rota_after.stdout != ''
        - (rota_after.stdout | from_json).members | rejectattr('answers') | list == []
        - (rota_after.stdout | from_json).members | selectattr('behind') | list == []
        - >-
          (rota_after.stdout | from_json).problems | length
          - (rota_after.stdout | from_json).members | map(attribute='trouble_kinds', default=[]) | flatten
            | select('in', rota_restart_troubles) | list | length
          <= (rota_before.stdout | from_json).problems | length
          - (rota_before.stdout | from_json).members | map(attribute='trouble_kinds', default=[]) | flatten
            | select('in', rota_restart_troubles) | list | length
      retries: 30
      delay: 2
      changed_when: false
      failed_when: false
