# From loadworks' dnslb. rota runs in the cluster: the Helm chart in docs/guides/kubernetes.md takes this file as
# `config`.
# CHANGE: ns1.dns.lb.example.org needs an address: add `records: "ns1.dns A ADDRESS"` to the zone, or write the names of
# your name servers in `ns`.
discover:
  - type: kubernetes
    node_address: {annotation: dnslb.loadworks.com/address}
    name: "{service}.{namespace}.lb.example.org"
    alias: {namespace: shop, name: "{service}.lb.example.org"}  # the rewrite in CoreDNS
    ttl: 5s
    resync: 10m  # -sync 600
dns:  # instead of CoreDNS
  zones: {lb.example.org: {ns: [ns1.dns.lb.example.org], ttl: 5s}}

# Differences from loadworks/dnslb:
# - Only nodes with a ready pod count, and they are checked. dnslb published a node as long as a pod was Running, for
#   minutes after the node had died.
# - Without the annotation, a node's ExternalIP comes first, then its InternalIP. dnslb had only the second: for that,
#   add `fallback: InternalIP` to node_address.
# - Services with a loadBalancerClass belong to another controller, and are left alone. dnslb took all.
# - rota needs other permissions than dnslb; the Helm chart has them. Remove dnslb before rota starts: both write the
#   status of the Services.
