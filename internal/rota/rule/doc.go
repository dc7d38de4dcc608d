// Package rule parses and evaluates the two languages of rules in checks: limits for the numbers of node_exporter,
// and conditions on a JSON document.
package rule
