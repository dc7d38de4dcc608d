# The configuration of rota. `rota validate` shows every mistake with its line; `systemctl restart rota` applies it.
# All keys: /usr/share/doc/rota/docs/reference/config.md
#
# With rota's own name server, for a zone that is delegated to this machine:
#
# dns: {listen: ":53", zones: {lb.example.org: {ns: [ns1.example.org]}}}
# services:
#   www.lb.example.org: {endpoints: [192.0.2.10, 192.0.2.11], check: "tcp://{}:443"}

services: {}
