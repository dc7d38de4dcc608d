cluster: {election: raft}
# no vantage.quorum: by default a majority decides
keys:
  ddns: {file: tsig.key}
publish:
  bind: {type: rfc2136, servers: [192.0.2.53], zone: example.org, key: ddns}
services:
  www.example.org:
    endpoints: [192.0.2.10, 198.51.100.10]
    check: {type: https, path: /health}
    publish: bind
