# The units start after the node has joined, because they ask that node at once.
- name: Enable the instances of rota-drain@
  ansible.builtin.systemd:
    name: rota-drain@{{ item }}.service
    enabled: true
    state: started
  loop: "{{ rota_drain }}"
