// Package explain says in sentences why a state has its answers, and what an event has changed. It only reads states,
// and no decision depends on its words.
package explain
