// Package outage measures what clients get during outages, from rota and from gdnsd: see contributing/benchmarks.md.
package outage
