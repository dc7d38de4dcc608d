// Package nodes has the tests that start whole nodes in virtual time, and watch them as operators and clients do: by
// the API, queries, notifications and files. Among them are the stories, the routine, and the random faults.
//
// internal/node/nodetest is the harness. DESIGN.md explains how to run and extend the tests.
package nodes
