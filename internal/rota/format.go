package rota

// The formats of events. Package feature says how the rules of the two differ.
const (
	// NewestFormat is the newest format that this version writes and reads.
	NewestFormat = 13

	// OldestFormat is the oldest format whose rules this version has. Stored data of earlier formats still opens, but
	// every member of the cluster must know at least this format.
	OldestFormat = 12
)
