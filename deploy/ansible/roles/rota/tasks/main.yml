# An error on one host stops all hosts, because each step relies on the previous step everywhere.
- name: Install and configure rota
  any_errors_fatal: true
  block:
    - name: Survey the machines
      ansible.builtin.import_tasks: survey.yml

    - name: Remember the existing problems
      ansible.builtin.import_tasks: baseline.yml

    - name: Validate and install the files
      ansible.builtin.import_tasks: files.yml

    - name: Preview the run, or put the files in force
      ansible.builtin.include_tasks: "{{ rota_step }}"
      loop: "{{ ['preview.yml'] if ansible_check_mode else ['members.yml', 'drains.yml', 'apply.yml'] }}"
      loop_control: {loop_var: rota_step}
