// Package page serves rota's web pages: what is wrong and why, one service, hosts and sites, the cluster, and events. Everything is in the binary. All pages can be
// read, and all forms sent, without script.
//
// # Files
//
//   - Routes, and what all pages have: site.go, frame.go, links.go, live.go
//   - Pages: overview.go, filter.go, service.go, hosts.go, group.go, whatif.go, cluster.go, events.go, incidents.go, badge.go
//   - Parts of the page of a service: readiness.go, balancing.go, checked.go, availability.go, routes.go
//   - Forms: actions.go, failover.go, shift.go, formerrors.go, login.go, timezone.go, demo.go
//   - Words: headline.go, insync.go, problems.go, states.go, text.go, times.go
//   - Charts with a common time axis: period.go, past.go, moments.go, answers.go, chart.go, responsetimes.go
//   - Small pictures: icons.go, bars.go, days.go, strip.go
package page
