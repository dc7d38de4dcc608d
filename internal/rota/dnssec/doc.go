// Package dnssec has the public keys of signed zones and the steps of their rollovers, and judges whether resolvers can
// trust a zone. It signs nothing and has no private keys. DESIGN.md beside this file gives the reasons.
package dnssec
