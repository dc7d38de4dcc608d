// Package rota makes all decisions. It defines the types of the domain (service, endpoint, check, target, observation, opinion, report,
// verdict, override, selection, RRset, change, event, state, explanation). Its main function is State.Apply: it takes an Event and returns the
// next State.
//
// All functions are pure: no goroutine, no lock, no input or output, no clock, no logger and no DNS library. The time comes from the event or
// is an argument. The other packages read what they need from a State, which never changes, so any number of goroutines may use it.
//
// DESIGN.md beside this file explains the rules of selection and the reasons.
//
// # Files
//
//   - Configuration: spec*.go, sites.go, zone*.go, check*.go, definition.go, writtenkeys.go, confighashes.go, rule.go, jsonrule.go, publisherkind.go, question.go
//   - The state and its events: state.go, event.go, apply.go, record.go, snapshot.go, restore.go, backup*.go, format*.go, changedservices.go
//   - The catalog of services, targets and clients: compile*.go, servicelist.go, targetset.go, lazytargets.go, match.go, client*.go
//   - Sources, requests, hosts and updates: added*.go, discover*.go, filesource.go, sourceinput.go, sharedname.go, resolved.go, register*.go, claims.go, hostname.go, taken.go,
//     update*.go
//   - From probes to verdicts: status.go, streak.go, probe*.go, report*.go, endpointreport.go, abstain.go, verdict*.go, lonevote.go, vantage*.go, leader.go,
//     local*.go, confirm.go, health.go, trial.go
//   - What people decide: override.go, failover.go, maintenance.go, freeze.go, instruction.go
//   - The selection: decide.go, choose.go, selection.go, steps.go, causes.go, priorities.go, lostsites.go, trouble.go, hold.go, slowstart.go, failback.go,
//     place*.go, alias.go, replaced.go, conditions.go, expectup.go, load*.go
//   - Records and explanations: records*.go, rrset.go, wants.go, answer.go, unproven.go, serial.go, transferred.go, leftovers*.go, explain.go, servicestatus.go, unusual*.go,
//     heldchange.go, proof.go, propagation.go, sticky.go, dnssec*.go
//   - The cluster and its status: node*.go, authority.go, lead.go, clustermember.go, kubernetesstatus.go, told.go
//   - Containers and texts: packed*.go, pmap.go, map.go, sortedlist.go, alike.go, addressindex.go, differences.go, entries.go, histogram.go, enum.go, name.go,
//     text.go, hide.go, secret*.go, shell.go
package rota
