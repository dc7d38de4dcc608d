# From gdnsd. rota answers the queries itself.
# LOST: the service type other has no equivalent, so it is not checked: { plugin => extfile, file => /var/lib/states,
# def_down => true }. Instead of the file, the monitoring can tell rota: `rota drain` and `rota ready`, or a check of
# type agent with `rota report`.
# LOST: alias.example.org (weighted!names) gets no answer: rota answers with addresses, not with one of several CNAMEs:
# { a => [a.example.net., 3], b => [b.example.net., 1] }
# LOST: where up_thresh differs within a resource, rota has one share for all: the first.
# LOST: near.example.org (geoip!near) gets no answer: the maps of geoip are not converted. A service with a `priority`
# for each datacenter gives all clients the first that is up: { map => world, dcmap => { ams => 192.0.2.1, fra =>
# 192.0.2.2 } }
dns:
  listen: ["192.0.2.53:53", "[2001:db8::53]:5353"]
  zones:
    example.org:
      ttl: 1h
      records: |
        $TTL 3600
        @ SOA ns1 hostmaster 1 7200 30M 14D 900
        @ NS ns1
        ns1 A 192.0.2.53
        @ MX 10 mail
        @ TXT "v=spf1 mx; -all" "$${a}"
        $TTL 300
        $ORIGIN lb.example.org.
        mail 1h A 192.0.2.25
        mail.example.org. A 192.0.2.26
        sorry.example.org. 60 CNAME sorry.example.net.
        here.example.org. 60 A 192.0.2.9
checks:  # service_types
  web:
    type: http
    path: "/check?a=1"
    host: www.example.org
    status: [200, 204]
    body: ignore
    interval: 5s
    timeout: 3s
    fast_interval: 5s
    slow_interval: 5s
    rise: 4
    ok: 3
    fall: 2
  xmpp:
    type: tcp
    port: 5222
    interval: 10s
    timeout: 5s
    fast_interval: 10s
    slow_interval: 10s
    rise: 20
    ok: 10
    fall: 10
  ping:
    type: exec
    command: [/bin/sh, -c, "\"$@\" || exit 2", sh, /usr/bin/ping, "-c1", "{}"]
    interval: 10s
    timeout: 5s
    fast_interval: 10s
    slow_interval: 10s
    rise: 1
    ok: 1
    fall: 1
safety: {on_all_down: all, min_hold: 0s}  # as in gdnsd: with too few up, all answer, and an address returns as soon as it is up
services:
  example.org: &service1  # DYNA multifo!all
    endpoints: [192.0.2.1, 192.0.2.2, 192.0.2.3]
    checks: [web]
    ttl: 30s
    safety: {fail_open_below: 30%}
  www.example.org: *service1  # DYNA multifo!all
  fo.example.org:  # DYNA simplefo!pubwww
    endpoints: [192.0.2.1, {address: 198.51.100.1, priority: 2}]
    checks: [web]
    ttl: 150s
    safety: {on_all_down: keep}
  both.example.org:  # DYNA multifo!both
    endpoints:
      - {address: 192.0.2.1, checks: [web]}
      - {address: 192.0.2.2, checks: [web]}
      - {address: "2001:db8::1", checks: [xmpp, ping]}
      - {address: "2001:db8::2", checks: [xmpp, ping]}
    ttl: 10s
  share.example.org:  # DYNA weighted!shares
    endpoints: [{address: 192.0.2.1, weight: 3}, {address: 192.0.2.2, weight: 1}]
    checks: [xmpp]
    ttl: 1m
    policy: {answers: 1}
  sites.example.org:  # DYNC metafo!sites
    endpoints: [192.0.2.1, 192.0.2.2, {address: 192.0.2.3, priority: 2}]
    checks: [web]
    ttl: 30s
    safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}
  fra.example.org: {endpoints: [192.0.2.2], ttl: 1m}  # DYNA geoip!near/fra
  file.example.org: {endpoints: [192.0.2.5], ttl: 1m}  # DYNA multifo!imported

# Differences from gdnsd:
# - rota does not need the option udp_threads => 4.
# - For gdnsd every exit code but 0 was a failure. For rota 1 is a warning, so the shell in `command` makes 2 of them.
#   At most 32 commands run at once.
# - If all addresses of a simplefo or metafo resource are down, gdnsd answered with the first. rota keeps the last
#   answer.
# - up_thresh of a weighted resource was a share of all weight: with a heavy address down, gdnsd answered with all
#   again, also with that one. For rota it is a share of the addresses.
# - 192.0.2.1 is in a resource more than once; here it is one endpoint.
# - 192.0.2.2 is in a resource more than once; here it is one endpoint.
# - The numbers of failures and successes, and the time between them, are those of gdnsd: by its defaults an address
#   leaves after 100 seconds, and returns after 200. For rota's 10 to 15 seconds, remove rise, ok, fall, fast_interval
#   and slow_interval.
# - gdnsd lowered the TTL while an address was down or its state could change soon. rota's TTL is always the same: here
#   it is that of gdnsd while all addresses are up.
# - What `gdnsdctl` and the file admin_state did, `rota drain`, `rota ready` and `rota force` do: states that are forced
#   there are not in this file.
