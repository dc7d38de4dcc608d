# From hiveary's script. On every host, instead of the script:
# rota register --direct --config rota.yaml
# LOST: line 19 has no equivalent: logger.info('registered %s', fqdn)
publish:  # server_addr
  ns: {type: rfc2136, servers: ns.lab.example.org, transport: tcp}
discover:
  - type: register
    host_name: "{id}-{service}-{env}"  # the service is part 2 of the host name
    service_name: "{service}.lab.example.org"
    also: {host_record: "{host}.lab.example.org", ptr: 2.0.192.in-addr.arpa}
    ttl: 1h
    publish: ns

# Differences from hiveary's script:
# - The updates are not signed, as before: the name server accepts them by address (allow-update). Better is a key,
#   under `keys` and in `key`.
# - This does the same without a file: rota register --server ns.lab.example.org --zone lab.example.org --ptr
#   2.0.192.in-addr.arpa
# - A host with a new address also replaces the old one in its service. `rota deregister` removes a host.
# - The script changed only A records. rota also writes AAAA records, if the host reaches the name server by IPv6.
#   `--address` sets the addresses, and then removes those of a family without one.
# - Host names with _ are refused, and names that do not fit the pattern are an error.
