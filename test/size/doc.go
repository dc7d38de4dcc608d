// Package size measures the real program with up to 100,000 services: its start, its memory, and what changes of one name cost.
//
// The endpoints are loopback addresses. Figures are wall-clock times, with the processor time of the program and of the command in brackets. Compare figures of
// one run only: other load on the machine changes them.
package size
