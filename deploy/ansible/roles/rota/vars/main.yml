rota_package_copy: /var/cache/rota.deb
rota_config_text: "{{ lookup('ansible.builtin.file', rota_config, rstrip=false) }}"

# A node always has its name from the inventory, because the role finds a replaced machine by that name.
rota_node_settings: >-
  {{ {'cluster': {'election': 'raft', 'advertise': (('[%s]' if ':' in rota_address else '%s') % rota_address) ~ ':3648'}}
     | combine(rota_node, {'node': {'name': inventory_hostname}}, recursive=true) }}
rota_node_text: "# Written by Ansible. Set rota_node instead of editing this file.\n{{ rota_node_settings | to_nice_yaml(indent=2) }}"

# The hosts that had a cluster's data when the run began, and the others.
rota_members: "{{ ansible_play_batch | map('extract', hostvars) | selectattr('rota_has_data') | map(attribute='inventory_hostname') | list }}"
rota_newcomers: "{{ ansible_play_batch | difference(rota_members) }}"

# The node that admits the others. In a new cluster, that is the node that has created it.
rota_sponsor: "{{ (rota_members or ansible_play_batch) | first }}"

# The troubles of a node whose edited file waits for a restart.
rota_restart_troubles: [config_needs_restart, config_partial]

# Such a node also differs from the configuration in force as soon as another node has restarted with the edit.
rota_file_troubles: "{{ rota_restart_troubles + ['config_differs', 'zone_differs', 'zones_refused'] }}"

# The leader comes last, so that the leadership moves only once.
rota_to_restart: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('rota_needs_restart')
     | sort(attribute='rota_leads') | map(attribute='inventory_hostname') | list }}
