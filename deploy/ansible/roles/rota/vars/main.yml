# A preview needs the package only to read its version, and deletes its copy at once.
rota_package_copy: "{{ '/run/rota-preview.deb' if ansible_check_mode else '/var/cache/rota.deb' }}"
rota_config_text: "{{ lookup('ansible.builtin.file', rota_config, rstrip=false) }}"

# A member's changed secrets wait here until its restart, so a reboot before that turn keeps the previous secrets.
rota_turn_folder: /run/rota-ansible
rota_manual_step: run `cp {{ rota_turn_folder }}/next/* /etc/rota/` and `systemctl restart rota`
rota_encoded_secrets: {}

# For dns.listen in rota_node, which accepts no host names.
rota_dns_listen: >-
  {{ (rota_ipv4_listen + rota_ipv6_listen)
     or undef(hint='The machine finds no IP address for ' ~ rota_address ~ ': write dns.listen into rota_node') }}
rota_ipv4_listen: "{{ rota_ips | reject('search', ':') | map('regex_replace', '$', ':53') | list }}"
rota_ipv6_listen: "{{ rota_ips | select('search', ':') | map('regex_replace', '^', '[') | map('regex_replace', '$', ']:53') | list }}"
rota_ips: "{{ rota_lookup.stdout_lines | default([rota_address]) }}"

# A node always has its name from the inventory, because the role finds a replaced machine by that name.
rota_node_settings: >-
  {{ {'cluster': {'election': 'raft', 'advertise': (('[%s]' if ':' in rota_address else '%s') % rota_address) ~ ':3648'}}
     | combine(rota_node, {'node': {'name': inventory_hostname}}, recursive=true) }}
rota_node_text: "# Written by Ansible. Set rota_node instead of editing this file.\n{{ rota_node_settings | to_nice_yaml(indent=2) }}"

# The hosts that had a cluster's data when the run began, and the others.
rota_members: "{{ ansible_play_batch | map('extract', hostvars) | selectattr('rota_has_data') | map(attribute='inventory_hostname') | list }}"
rota_newcomers: "{{ ansible_play_batch | reject('in', rota_members) | list }}"

# The hosts that this run leaves out, for example with --limit.
rota_unseen: "{{ groups[rota_group] | difference(ansible_play_batch) }}"

# The node that admits the others. In a new cluster, that is the node that has created it.
rota_sponsor: "{{ (rota_members or ansible_play_batch) | first }}"

rota_is_outdated: "{{ rota_has_data and rota_installed.stdout == 'different' }}"

# The troubles of a node whose edited file waits for a restart.
rota_restart_troubles: [config_needs_restart, config_partial]

# The leader comes last, so that the leadership moves only once.
rota_to_restart: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('rota_needs_restart')
     | sort(attribute='rota_leads') | map(attribute='inventory_hostname') | list }}

# The last result of `rota cluster verify`. An earlier release reports no findings, so its problems are compared by their texts.
rota_report: "{{ (rota_verification.stdout | from_json) if rota_verification.stdout else {'problems': [rota_verification.stderr]} }}"
rota_findings: "{{ rota_report.findings | default([]) }}"
rota_silent_members: "{{ rota_report.members | default([]) | rejectattr('answers') | list }}"
rota_all_answer: "{{ ('members' in rota_report) and not rota_silent_members }}"

# The problems that are not in rota_known. The calling task can excuse further nodes and kinds.
rota_new_problems: "{{ rota_report.problems | reject('in', rota_known + rota_excused) | list }}"
rota_excused: >-
  {{ (rota_findings | selectattr('id', 'in', rota_known) | list
      + rota_findings | selectattr('node', 'in', rota_excused_nodes) | list
      + rota_findings | selectattr('kind', 'in', rota_excused_kinds) | list) | map(attribute='text') | list }}
