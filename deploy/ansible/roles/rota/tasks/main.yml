# An error on one host stops all hosts, because each step relies on the previous step everywhere.
- name: Install and configure rota
  any_errors_fatal: true
  block:
    - ansible.builtin.import_tasks: survey.yml
    - ansible.builtin.import_tasks: files.yml
    - ansible.builtin.import_tasks: members.yml
    - ansible.builtin.import_tasks: apply.yml
