# Upgrades or restarts rota_host, with its changed secrets.

- name: Restart {{ rota_host }}
  delegate_to: "{{ rota_host }}"
  vars:
    rota_waiting_secrets: "{{ hostvars[rota_host].rota_changes.waiting_secrets }}"
    # The nodes differ until all have restarted. The verification at the end of the run covers these problems.
    rota_later_nodes: "{{ rota_to_restart[rota_turn + 1 :] }}"
    rota_excused_nodes: "{{ rota_later_nodes + rota_unseen }}"
    rota_excused_kinds: [config_differs, source_differs, zone_differs, zones_refused, publisher_differs, publisher_missing]
    rota_nodes_behind: "{{ rota_report.members | default([]) | selectattr('behind') | list }}"
    rota_is_back: "{{ rota_all_answer and not rota_nodes_behind and not rota_new_problems }}"
    rota_errors: "{{ [rota_upgrade, rota_restart] | select('failed') | map(attribute='msg') | list }}"
  block:
    - name: Make another node the leader in place of {{ rota_host }}
      when: hostvars[rota_host].rota_leads and (rota_status.stdout | from_json).voters > 1
      block:
        - name: Transfer the leadership from {{ rota_host }}
          ansible.builtin.command: rota cluster transfer
          changed_when: true

        - name: Verify the cluster after the transfer from {{ rota_host }}
          ansible.builtin.command: rota cluster verify -o json
          register: rota_verification
          changed_when: false
          failed_when: false

        # A leader reports an outage of a DNS provider as failing zones, but a follower reports it as its own problem.
        - name: Remember the problems that the transfer has given to {{ rota_host }}
          ansible.builtin.set_fact:
            rota_known: "{{ rota_known + rota_own_ids }}"
          vars:
            rota_own_ids: "{{ rota_findings | selectattr('node', 'eq', rota_host) | map(attribute='id') | list }}"

    - name: Install the changed secrets on {{ rota_host }}
      ansible.builtin.copy:
        src: "{{ rota_turn_folder }}/next/{{ item }}"
        dest: /etc/rota/{{ item }}
        remote_src: true
        mode: "0600"
      loop: "{{ rota_waiting_secrets }}"
      diff: false

    - name: Upgrade the package, which restarts rota on {{ rota_host }}
      ansible.builtin.apt:
        deb: "{{ rota_package_copy }}"
      register: rota_upgrade
      when: hostvars[rota_host].rota_needs_upgrade
      ignore_errors: true

    - name: Restart rota on {{ rota_host }}
      ansible.builtin.systemd:
        name: rota
        state: restarted
      register: rota_restart
      when: not hostvars[rota_host].rota_needs_upgrade
      ignore_errors: true

    - name: Verify the cluster after the restart of {{ rota_host }}
      ansible.builtin.command: rota cluster verify -o json
      register: rota_verification
      until: rota_is_back or rota_errors | length > 0
      retries: 30
      delay: 2
      changed_when: false
      failed_when: false

    - name: Handle new problems after the restart of {{ rota_host }}
      when: not rota_is_back or rota_errors | length > 0
      block:
        - name: Put the previous secrets back on {{ rota_host }}
          ansible.builtin.copy:
            src: "{{ rota_turn_folder }}/previous/{{ item }}"
            dest: /etc/rota/{{ item }}
            remote_src: true
            mode: "0600"
          loop: "{{ rota_waiting_secrets }}"
          diff: false

        # Its failure must not hide the problems in the next task.
        - name: Start rota with the previous secrets on {{ rota_host }}
          ansible.builtin.systemd:
            name: rota
            state: restarted
          register: rota_rollback
          when: rota_waiting_secrets | length > 0
          ignore_errors: true

        - name: Stop because of the new problems after the restart of {{ rota_host }}
          ansible.builtin.fail:
            msg: >-
              The cluster has new problems after the restart of {{ rota_host }}. {{ rota_advice }}:
              {{ rota_reasons | join('; ') }}
          vars:
            rota_failures: "{{ rota_errors + rota_new_problems }}"
            rota_reasons: "{{ rota_failures or rota_report.problems or ['a node lacks events'] }}"
            rota_restored: "{{ rota_waiting_secrets | join(', ') }}"
            rota_if_down: >-
              The role has restored {{ rota_restored }}, but rota has not started again ({{ rota_rollback.msg | default('') | trim }}).
              That node is down, so repair it first. The problems before the rollback were
            rota_if_restored: That node has the previous {{ rota_restored }} again. Correct rota_secrets, and run the playbook again
            rota_otherwise: >-
              Remove their cause before you run the playbook again, because the next run restarts the remaining nodes despite them
            rota_advice: "{{ rota_if_down if rota_rollback is failed else (rota_if_restored if rota_restored else rota_otherwise) }}"

    - name: Delete the copies of the secrets on {{ rota_host }}
      ansible.builtin.file:
        path: "{{ rota_turn_folder }}"
        state: absent
      when: rota_waiting_secrets | length > 0
