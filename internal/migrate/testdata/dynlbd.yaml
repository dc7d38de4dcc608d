# From dynlbd. First write the TSIG key, which is not in this file, beside it:
# (umask 077; rota migrate dynlbd --secret tsig.key dynlbd.old >tsig.key)
keys:
  lb-key: {algorithm: hmac-sha512, secret: {file: tsig.key}}  # tsig_key_name, tsig_key_value; dynlbd always used HMAC-SHA512
publish:
  bind: {type: rfc2136, servers: 192.0.2.53, key: lb-key, transport: tcp}  # nameserver
checks:
  ping: {type: icmp, count: 5, loss: 5%, timeout: 5s}  # ping_timeout: 5, which was also the number of packets
  node: {type: node_exporter, ping: false, rules: [cpu, load1, "mem_free(MemFree)"]}
  node-all-eth0: {type: node_exporter, ping: false, rules: [cpu, load1, "mem_free(MemFree)", "net(eth0)"]}
defaults: {ttl: 30s, interval: 10s, timeout: 5s, fall: 1, rise: 1}  # dnsttl: 30; 2/3 of thread_timeout: 15
safety:  # dynlbd removed all but the last address
  fail_open_below: 0%
  min_published: 1
  min_hold: 0s
  max_change: {records: 100%}
services:
  www.example.org:
    endpoints: [{address: 192.0.2.10, checks: [ping, node]}, {address: 192.0.2.11, checks: [ping, node-all-eth0]}]
    publish: bind
  static.example.org: {endpoints: [192.0.2.12, "2001:db8::12"], checks: [ping], publish: bind}

# Differences from dynlbd:
# - rota also writes the record _rota.ZONE TXT, with which it owns the zone. An update-policy in BIND must allow it for
#   the key.
# - If two addresses failed at once, dynlbd could remove both, and the name was empty. If no address is up, rota keeps
#   the last good answer.
# - Virtual machines often have interfaces of unknown speed. As in dynlbd, the other rules decide then.
# - shm_key has no equivalent: a lock in the data directory makes sure that rota runs only once. -d, -f and -k have none
#   either: systemd runs rota, and `log: {file: PATH}` writes the log to a file.
# - The rule mem_free(MemFree) is dynlbd's. mem_free alone is better: it counts memory of the page cache as available.
