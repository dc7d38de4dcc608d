# Upgrades or restarts rota_host.

- name: Restart {{ rota_host }}
  delegate_to: "{{ rota_host }}"
  vars:
    # Old problems do not count, and neither do those of files that are not yet in force.
    rota_is_back: >-
      {{ rota_after.stdout != ''
         and (rota_after.stdout | from_json).members | rejectattr('answers') | list == []
         and (rota_after.stdout | from_json).members | selectattr('behind') | list == []
         and (rota_after.stdout | from_json).problems | length
             - (rota_after.stdout | from_json).members | map(attribute='trouble_kinds', default=[]) | flatten
               | select('in', rota_file_troubles) | list | length
             <= (rota_before.stdout | from_json).problems | length
             - (rota_before.stdout | from_json).members | map(attribute='trouble_kinds', default=[]) | flatten
               | select('in', rota_file_troubles) | list | length }}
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

    - name: Verify the cluster after the restart of {{ rota_host }}
      ansible.builtin.command: rota cluster verify -o json
      register: rota_after
      until: rota_is_back | bool
      retries: 30
      delay: 2
      changed_when: false
      failed_when: false

    # With failed_when, Ansible continues after the last retry.
    - name: Stop if the cluster has new problems after the restart of {{ rota_host }}
      ansible.builtin.fail:
        msg: >-
          The cluster has new problems after the restart of {{ rota_host }}. Remove their cause before you run the
          playbook again, because the next run restarts the remaining nodes despite them:
          {{ (rota_after.stdout | from_json).problems | join('; ') if rota_after.stdout else rota_after.stderr }}
      when: not rota_is_back | bool
