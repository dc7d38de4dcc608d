package rota

// The formats of events. If the two differ, package feature says how their rules differ.
const (
	// NewestFormat is the newest format that this version writes and reads.
	NewestFormat = 15

	// OldestFormat is the oldest format whose rules this version has. Stored data of earlier formats still opens, but
	// every member of the cluster must know at least this format.
	OldestFormat = 14

	// ReleaseWithOldestFormat names the release through which an older cluster is upgraded, because its nodes work
	// together both with this version and with the release before it.
	ReleaseWithOldestFormat = "14602532"
)
