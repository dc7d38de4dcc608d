dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}
services:
  app.example.org:
    endpoints: [192.0.2.10]
    accept_risks: [standby] # the application has only this address
    check: {type: https, path: /health}
    # The mistake: a wrong check sends all clients to the error page.
    safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}
