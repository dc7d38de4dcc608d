# Adds rota_host to the cluster.

- name: Remove the lost node with the name {{ rota_host }}
  ansible.builtin.command:
    argv: [rota, cluster, remove, "{{ rota_host }}"]
  when: rota_host in (rota_status.stdout | from_json).members | map(attribute='name')
  changed_when: true
  delegate_to: "{{ rota_sponsor }}"

- name: Create a join token for {{ rota_host }}
  ansible.builtin.command: rota cluster token --for 10m
  register: rota_token
  changed_when: true
  failed_when: false
  no_log: true
  delegate_to: "{{ rota_sponsor }}"

- name: Join the cluster on {{ rota_host }}
  ansible.builtin.command:
    cmd: rota cluster join --systemd @-
    stdin: "{{ rota_token.stdout }}"
  register: rota_join
  when: rota_token.rc == 0
  changed_when: true
  failed_when: false
  no_log: true
  delegate_to: "{{ rota_host }}"

- name: Stop if the join has failed
  when: rota_token.rc != 0 or rota_join.rc != 0
  delegate_to: "{{ rota_sponsor }}"
  block:
    - name: Revoke the unused token
      ansible.builtin.import_tasks: revoke.yml

    - name: Report the failed join of {{ rota_host }}
      ansible.builtin.fail:
        msg: "{{ rota_join.stderr_lines | default(rota_token.stderr_lines) }}"
