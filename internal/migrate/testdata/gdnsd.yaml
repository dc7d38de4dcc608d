# From gdnsd. rota answers the queries itself.
# LOST: where up_thresh differs within a resource, rota has one share for all: the first.
# LOST: a report counts at once, without the thresholds of these service types: other.
# LOST: an endpoint without a first report is unknown at the start, not down as with def_down of these service types:
# other.
# LOST: an endpoint that several datacenters of a resource share is only in the first: 192.0.2.1, 192.0.2.2.
# CHANGE: rota does not read the files of extfile. Let the program that writes them run `rota report SERVICE/ADDRESS up`
# or `down` instead: for every endpoint at each change, and at least twice a day.
# CHANGE: dns.geoip is a relative path: correct it if you move this file.
dns:
  listen: ["192.0.2.53:53", "[2001:db8::53]:5353"]
  geoip: geoip/GeoLite2-Country.mmdb
  ecs: true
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
sites:  # the maps of geoip
  ams: {serves: [default], next: [fra]}
  fra: {serves: [north-america], next: [ams]}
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
    command: [/usr/bin/ping, "-c1", "{}"]
    interval: 10s
    timeout: 5s
    fast_interval: 10s
    slow_interval: 10s
    rise: 1
    ok: 1
    fall: 1
  other: {type: agent, max_age: 86403s}  # extfile /var/lib/states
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
  alias.example.org: {endpoints: [{alias: a.example.net, weight: 3}, {alias: b.example.net, weight: 1}], ttl: 1m}  # DYNC weighted!names
  sites.example.org:  # DYNC metafo!sites
    endpoints:
      - {address: 192.0.2.1, checks: [web]}
      - {address: 192.0.2.2, checks: [web]}
      - {address: 192.0.2.3, priority: 2, checks: [web]}
      - {alias: sorry.example.net, priority: 3, checks: []}
    ttl: 30s
    safety: {on_all_down: keep}
  near.example.org:  # DYNA geoip!near
    endpoints: [{address: 192.0.2.1, site: ams}, {address: 192.0.2.2, site: fra}]
    checks: [web]
    ttl: 30s
    policy: {place: nearest}
    safety: {on_all_down: keep}
  fra.example.org: {endpoints: [192.0.2.2], checks: [web], ttl: 30s}  # DYNA geoip!near/fra
  file.example.org: {endpoints: [192.0.2.5], checks: [other], ttl: 1m}  # DYNA multifo!imported

# Differences from gdnsd:
# - rota does not need the option udp_threads => 4.
# - The numbers of failures and successes, and the time between them, are those of gdnsd: by its defaults an address
#   leaves after 100 seconds, and returns after 200. For rota's 10 to 15 seconds, remove rise, ok, fall, fast_interval
#   and slow_interval.
# - rota runs at most 32 commands at once.
# - Each extfile has another max_age, because checks with equal settings share the reports for an address. An endpoint
#   without a report for max_age is down, unless it also has a check that probes it.
# - up_thresh of a weighted resource was a share of all weight: with a heavy address down, gdnsd answered with all
#   again, also with that one. For rota it is a share of the addresses.
# - rota ignores a private client subnet from a public resolver, and does not look for IPv4 in Teredo, SIIT and ::/96
#   addresses.
# - If all addresses of a simplefo, metafo or geoip resource are down, gdnsd answered with the first. rota keeps the
#   last answer.
# - gdnsd lowered the TTL while an address was down or its state could change soon. rota's TTL is always the same: here
#   it is that of gdnsd while all addresses are up.
# - What `gdnsdctl` and the file admin_state did, `rota drain`, `rota ready` and `rota force` do: states that are forced
#   there are not in this file.
