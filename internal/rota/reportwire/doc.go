// Package reportwire packs the reports of vantages into few bytes, and unpacks them. Sender and receiver have the same
// Table of targets, so a report only needs their positions. Every released format must stay readable.
package reportwire
