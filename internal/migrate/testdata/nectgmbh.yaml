# From NectGmbH's dnslb. Neither etcd nor healthd is needed any more.
# First write the password beside this file:
# (umask 077; rota migrate nectgmbh --secret autodns.password nectgmbh.old >autodns.password)
# CHANGE: the healthagents stay as they are, and report to rota instead of healthd: let their -upstream name rota. Copy
# healthd's certificate, key and CA beside this file.
api: {listen: ":8080"}  # -port
vantage:
  nodes: false  # only agents vote
  quorum: majority
  max_age: 45s
  agents:
    accept: [ams, fra, sto]
    healthagent: {listen: ":443", tls: {cert: healthd.crt, key: healthd.key, client_ca: ca.crt}}  # -port, -crt, -key and -ca of healthd
publish:  # -provider; -zone-sync-interval-download and -upload
  autodns: {type: autodns, user: "${AUTODNS_USERNAME}", password: {file: autodns.password}, read_every: 1h, min_gap: 1m}
defaults: {ttl: 60s, interval: 1s, timeout: 1s, fall: 1, rise: 1}  # fixed in dnslb and healthagent
safety: {fail_open_below: 0%, min_hold: 0s}
services:  # -lb
  www.example.org:
    endpoints:
      - {address: 192.0.2.10, checks: [{type: http, port: 80, path: /healthz, host: "{}", status: 200-299}]}
      - "tcp://192.0.2.11:443"
    publish: autodns

# Differences from NectGmbH/dnslb:
# - AUTODNS_USERNAME must be in the environment of rota, as it was for dnslb: in a systemd unit by Environment or
#   EnvironmentFile.
# - rota writes a change at once. min_gap is the time until the next write to the same zone; dnslb compared the DNS
#   every 60 seconds.
# - -dump-http has no equivalent. `rota check SERVICE` shows each step of a check.
# - A silent agent counted as down. In rota it does not vote, so the last verdict stays until a majority agrees on
#   another one.
# - rota removes at most 30 % of its records in a zone within ten minutes, if there are ten or more. Failed addresses of
#   a name with a working address do not count. dnslb had no limit: for the same, add `max_change: {records: 100%}` to
#   `safety`.
# - rota changes single records. dnslb wrote the whole zone, and could undo changes by others.
# - The metrics at /metrics have other names, and need a token, unless you add `dashboard: {anonymous: read}` to `api`:
#   see docs/reference/metrics.md. /healthz says only that the process answers, and /readyz whether it has a state.
