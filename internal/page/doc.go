// Package page serves rota's web pages: what is wrong and why, one service, hosts and sites, the cluster, and events. Everything is in the binary. All pages can be
// read, and all forms sent, without script.
//
// # Files
//
//   - Routes, static files and error pages: site.go; what all pages have, and their links: layout.go; updates: live.go
//   - The first page and its filter: overview.go; the list of hosts and sites, and the page of each: hosts.go
//   - What a word in the filter of any page finds: filter*.go
//   - Other pages: service.go, whatif.go, cluster.go, events.go, incidents.go, badge.go
//   - Parts of the page of a service: readiness.go, balancing.go (endpoints), availability.go, routes.go (places)
//   - Charts of a service, with response times and marks: past.go; counted answers: answers.go; time axis: period.go
//   - From a form to its operation and its reply: forms.go, replies.go
//   - Forms: actions.go (overrides and refusals), failover.go, shift.go, login.go, demo.go
//   - Words: headline.go, problems.go, text.go; durations, times and the time zone: times.go
//   - The word, icon and color of a state: states.go; past states as small bars: bars.go
package page
