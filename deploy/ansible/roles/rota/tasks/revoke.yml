# Revokes the open tokens for nodes, including those of an interrupted run. Tokens for agents stay valid.

- name: List the join tokens
  ansible.builtin.command: rota cluster tokens -o json
  register: rota_tokens
  changed_when: false

- name: Revoke the open join tokens
  ansible.builtin.command:
    argv: [rota, cluster, token, revoke, "{{ item }}"]
  loop: >-
    {{ (rota_tokens.stdout | default('{}') | from_json).get('items', [])
       | selectattr('state', 'eq', 'open') | selectattr('role', 'eq', 'node') | map(attribute='id') | list }}
  changed_when: true
