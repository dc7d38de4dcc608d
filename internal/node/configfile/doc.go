// Package configfile owns the configuration file of a node. One goroutine, [Keeper.Run], decides what happens to the
// file. One pure function, [Next], compares the file with the state. All other parts read one value, [Current].
//
// # Which file counts
//
// Each node of a cluster has a file, but only one configuration is in force: that of the file that was edited last.
// A file counts as edited if it differs from the file that the node had before, at a reload or at a start. So neither
// a new leader nor the loss of all other nodes brings an older file back. The file of a node that never had others
// always counts, and so does the file of the replica that holds a Lease.
//
// Another value of a ${NAME} is an edit too, but only if the node's file was in force until then, and if no more
// variables are empty than before. Otherwise a new token would bring an older file back, and a failed lookup of a secret
// on one node would break the checks of all nodes. Other static records are always an edit.
//
// A change that a node finds at its start has no known time. It therefore counts only if no other edit has come into
// force since the node stopped, and the node first fetches the events that it has missed. A forced reload makes any
// file an edit. Nothing else brings an older file back, not even if all nodes have it: they may all lack the edit.
//
// The first row that fits decides which event a node appends:
//
//	the node is a standby                                          none
//	the file contradicts the state                                 none
//	the file was edited; the node never had others; or it          services and zones
//	  begins to lead a state without services
//	the state lacks the node's zones, or has them as an            zones only
//	  earlier release read them
//	the file is in force, but the state lacks the marks of         the marks
//	  written keys
//	otherwise                                                      none
//
// The file then stands in one of four ways:
//
//	in force   the state has the same services and settings
//	waiting    its event is not stored yet, or a newer file is still being read
//	refused    it has errors, needs a restart, or contradicts the state
//	older      another edit came later or may have, or it was never edited and differs
//
// # Reloads
//
// A reload changes who may use the API at once, so that a revoked token is refused even while no leader stores events.
// For everything else, the old configuration stays in use until the event is stored. At a start there is no old
// configuration: the node uses its file, and the stored services stay until the event is stored.
//
// The node uses an older file for its own settings, so the keeper reports no error for it. Only a reload over the API
// fails afterwards (see [Mismatch]), because a script takes its success to mean that the file is in force.
//
// A file that contradicts the state is judged again when the state changes, so such a refusal ends by itself.
//
// The file is read, and the event is appended, by goroutines of their own, because a file system may hang and a
// cluster may have no leader.
//
// # Files
//
//   - The rule: next.go, upkeep.go, marks.go, zones.go, restart.go
//   - The loop: keeper.go, reading.go, appending.go, marksfile.go
//   - What earlier releases have stored: stored_marks.go, stored_zones.go
//   - What other parts and people see: current.go, older.go, log.go
package configfile
