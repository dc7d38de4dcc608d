# ansible-playbook -i inventory.yml playbook.yml
# The guide is docs/guides/ansible.md.
- name: Install and configure rota
  hosts: rota
  become: true
  gather_facts: false
  roles:
    - rota
