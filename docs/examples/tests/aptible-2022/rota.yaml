dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}
services:
  app.example.org:
    endpoints: [192.0.2.10]
    accept_risks: [standby] # the application has only this address
    check: {type: https, path: /health}
    # By default, rota keeps the last good answer if all endpoints are down.
