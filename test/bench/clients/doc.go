// Package clients measures how long the requests of real HTTP clients fail in outages and deploys: see docs/guides/clients.md.
package clients
