// Package history remembers for some days which state services, endpoints and the votes of vantages had, how long probes took, and for how long
// services were up. It stores what it is told and answers questions about it; internal/node/recorder observes the states.
//
// It also calculates availability. An endpoint is unavailable while it is down, except for planned work. A name is
// unavailable for the share of its clients that have an endpoint that is down, or no endpoint, from the name servers or
// from a cache. Only the last change of an answer is remembered for this. If several changes follow within one TTL, the
// caches seem to expire a little later.
//
// It stores changes, and services that had the same states at the same times share the memory for them. Limits:
//
//   - States are kept for 7 days (Kept), with one second's resolution, but at most 1,500,000 changes of all states together. If there are more,
//     the oldest are forgotten first.
//   - Probe times are kept by the minute for an hour, and by the hour for 7 days, for up to 100,000 pairs of vantage and endpoint. Of further
//     ones only the present time is known.
//   - The days of a service are kept for 90 days (KeptDays).
//   - Availability is kept for 400 days (AvailabilityDays), in 30 to 256 pieces for each name and endpoint.
//   - Of services and endpoints that no longer exist, at most the last 5,000 are kept.
//   - Together there may be 500,000 services, endpoints and votes. If there are more, those that no longer exist are forgotten first; if this is
//     not enough, new ones are not recorded.
//
// 10,000 services with 3 endpoints each and 3 vantages are 130,000 of these. They need 2 MB of memory if nothing changes, and 20 MB if the times of all
// probes change every hour; the file has up to 10 MB then. With all limits reached, it is less than 100 MB of memory and 40 MB in the file.
//
// # Files
//
//   - The store: store.go, limits.go, file.go
//   - What it keeps: services.go, compact*.go, series.go, times.go, days.go, answers.go, plannedwork.go, meter.go
//   - What it shows: strips.go, contacts.go, availability.go
package history
