# The configuration of rota. A running rota applies this file within 10 seconds after you save it.
# To check an edit first, save it as rota.yaml.draft.tmp, and run `rota reload --dry-run`.
# A new secret, or a change of dns.listen, applies only after `systemctl restart rota`.
# All keys: /usr/share/doc/rota/docs/reference/config.md
#
# With rota's own name server, for a zone that is delegated to this machine:
#
# dns: {listen: ":53", zones: {lb.example.org: {ns: [ns1.example.org]}}}
# services:
#   www.lb.example.org: {endpoints: [192.0.2.10, 192.0.2.11], check: "tcp://{}:443"}

services: {}
