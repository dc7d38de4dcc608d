package selection

// This file only opens old data, as stored_rules.go in the package state does.

const warmUpAwaitsAllSince = 14

// endedWarmUpEarly reports whether an old log gave a first answer as soon as expect_up endpoints were up. With today's
// rule, a replay would move that answer to a later event, or give the name to another primary.
func (f *family) endedWarmUpEarly() bool {
	expectedAreUp := f.policy.ExpectUp > 0 && f.count.up >= f.policy.ExpectUp
	return expectedAreUp && f.Format < warmUpAwaitsAllSince
}
