# From rrdnsd.
# _comment: Keys starting with underscore are ignored.
# First write the TSIG key beside this file:
# (umask 077; rota migrate rrdnsd --secret tsig.key rrdnsd.old >tsig.key)
cluster:  # local_node, nodes
  election: raft
  advertise: "192.0.2.7:3333"
  listen: ":3333"
  join: ["192.0.2.7:3333", "192.0.2.8:3333", "192.0.2.9:3333"]
keys:
  lb-key: {secret: {file: tsig.key}}  # update_credentials; without algorithm: hmac-sha256
publish:
  ns: {type: rfc2136, servers: ["192.0.2.53:53"], key: lb-key}  # update_method: knsupdate; the program is not needed
metrics:
  statsd: {address: "127.0.0.1:8125", compat: rrdnsd}  # rrdnsd's eight metrics; its file names no server
defaults:
  fall: 1  # one probe decides, as in rrdnsd
  rise: 1
  interval: 2s  # probe_interval_ms: 2000
safety:
  min_hold: 0s  # an address returns as soon as it is up, as in rrdnsd
services:
  www.example.org:
    endpoints: [192.0.2.10, 192.0.2.11]
    check: "http://{}:80/health"
    ttl: 5s
    zone: example.org
    publish: ns

# Differences from rrdnsd:
# - On each node, cluster.advertise is its own address. Start the first node with `rota run --bootstrap`. For each other
#   one, `rota cluster token` on a running node prints a token, and `rota cluster join TOKEN` there makes it a member.
#   For the systemd unit, docs/guides/cluster.md has the drop-ins.
# - The nodes always use TLS with certificates of their own, so nodes_protocol has no equivalent, and no reverse proxy
#   may be between them. One of them leads, and only it updates the DNS.
# - If fewer than half of the addresses of a name are up, rota keeps addresses that respond with errors or too late.
#   rrdnsd removed them: for the same, add `fail_open_below: 0%` to `safety`.
# - An answer with a status from 200 to 399 is up. The check sends the service's name as Host.
# - rota also writes the record _rota.ZONE TXT, with which it owns the zone.
# - /dash and /health are on 127.0.0.1:8080, not at local_node, unless you set `api: {listen: …}`.
