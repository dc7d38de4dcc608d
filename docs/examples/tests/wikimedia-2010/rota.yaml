dns: {ecs: true, zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}
sites:
  florida: {serves: [default], next: [europe]}
  europe: {serves: [203.0.113.0/24], next: [florida]}
services:
  www.example.org:
    endpoints:
      - {address: 192.0.2.10, site: europe}
      - {address: 198.51.100.10, site: florida}
    check: {type: https, path: /health}
    policy: {place: nearest, stay: true}
