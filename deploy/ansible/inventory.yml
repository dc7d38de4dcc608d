rota:
  hosts: # ansible_host may be an IPv4 address, an IPv6 address or a host name
    ams: {ansible_host: 192.0.2.1}
    fra: {ansible_host: 198.51.100.1}
    sto: {ansible_host: 203.0.113.1}
  vars:
    ansible_user: root
    ansible_pipelining: true
    rota_node:
      dns: {listen: "{{ rota_dns_listen }}"} # port 53 on the IP addresses of rota_address
