include: node.yaml # the role writes this file on each machine

dns:
  zones:
    lb.example.org: {ns: [ns1.example.org, ns2.example.org, ns3.example.org]}

services:
  www.lb.example.org:
    endpoints: [192.0.2.10, 192.0.2.11]
    check: http://{}/
