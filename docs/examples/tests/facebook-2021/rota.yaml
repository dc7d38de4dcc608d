cluster: {election: raft}
vantage: {uplink: {checks: ["icmp://203.0.113.1"]}} # a node that is cut off abstains
dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}
services:
  www.example.org:
    endpoints:
      - {address: 192.0.2.10, site: east}
      - {address: 198.51.100.10, site: west}
    check: {type: https, path: /health}
    # By default, rota keeps the last good answer if all endpoints are down.
