// Package eventtext puts past events into words: Summary for tables and logs, and Sentence for the page and for
// incidents. It needs only the record of an event, and not the present state.
package eventtext
