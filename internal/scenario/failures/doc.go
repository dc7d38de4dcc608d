// Package failures tries the failure of each part of an installation, and of pairs, for `rota test` without a file. What clients get always comes from
// package scenario. This package chooses the failures, and judges the results.
//
// # Files
//
//   - What is tried: parts.go, pairs.go
//   - Trying it: failures.go, batches.go, pairs_split.go, trial.go
//   - Judging it: findings.go, shares.go, risks.go
//   - What helps: cures.go, curetrial.go
//   - The result, and its text: report.go, text.go
package failures
