// Package digesttest tests that rota still makes the decisions that it made before. It runs seeded random sequences of
// events in each format from rota.OldestFormat on, and compares a digest of all results with testdata/digests.txt.
//
// A digest of the kind "selection" must never change for a released format, because all nodes and all releases must
// compute the same answers. The other kinds cover the package leader, whose rules may change between releases. Replace
// their lines only if you meant to change such a rule. A failing test prints the new line.
//
// A change of the generators also changes the digests. Make such a change in a commit that touches no other package.
// For the same reason, the tests do not use testutil/randomstate, which grows with every feature.
//
// To find the cause of a changed digest, write the results before and after your change to files, and compare the files:
//
//	go test ./internal/rota/digesttest -run TestDigests/short/selection/14 -results "$PWD/after.txt"
package digesttest
