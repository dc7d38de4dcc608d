// Package problem has the words with which rota says what is wrong: a Problem, the kinds of problems, their levels and
// scopes, and what clients get. Package status finds the problems, and the outputs only show them.
package problem
