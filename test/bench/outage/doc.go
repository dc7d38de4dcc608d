// Package outage measures what clients get during outages, from rota and from gdnsd: see docs/reference/performance.md.
package outage
