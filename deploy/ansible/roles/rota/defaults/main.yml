# The Debian package and the configuration, on the machine that runs Ansible.
rota_package: "{{ playbook_dir }}/rota.deb"
rota_config: "{{ playbook_dir }}/rota.yaml"

# The inventory group with all nodes of the cluster.
rota_group: rota

# The IP address or host name at which the other nodes reach this node.
rota_address: "{{ ansible_host | default(inventory_hostname) }}"

# Further settings for this node's node.yaml, such as node.site and dns.listen.
rota_node: {}

# The content of each secret, by its file name in /etc/rota.
rota_secrets: {}

# The instances of rota-drain@ on this node, such as 192.0.2.10 or label:host=web1.
rota_drain: []
