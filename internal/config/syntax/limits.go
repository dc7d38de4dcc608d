package syntax

import (
	"fmt"

	"github.com/rota-dns/rota/internal/util/text"
)

// Limits of what is parsed. "Limits" in docs/reference/config.md lists them.
const (
	MaxIncluded = 1000     // files
	maxDepth    = 100      // levels of nesting
	maxVariable = 64 << 10 // bytes of one variable

	// What a short text can multiply.
	maxAliased  = 500_000  // values that aliases bring
	maxInserted = 64 << 20 // bytes that aliases and variables bring
)

// fits takes the entries of a file from those that may still be parsed, and reports an error if there are too many.
func (p *Parser) fits(src *File) bool {
	if p.entries += text.CountEntries(src.Text); p.entries <= text.MaxEntries {
		return true
	}
	p.in.Add(Problem{File: src.Name, Message: fmt.Sprintf("more than %d entries in lists and maps are not read", text.MaxEntries), Hint: "is this the right file?"})
	return false
}

// count takes one value from what aliases may bring.
func (p *Parser) count(at Place) bool {
	p.aliased--
	if p.aliased == -1 {
		p.in.Fail(at, "", "aliases bring more than %d values", maxAliased)
	}
	return p.aliased >= 0
}

// insert counts bytes that an alias or a variable brings, and reports whether they are within the limit.
func (p *Parser) insert(at Place, size int) bool {
	if p.inserted > maxInserted {
		return false
	}
	if p.inserted += size; p.inserted > maxInserted {
		p.in.Fail(at, "use long values less often", "aliases and variables bring more than %d MiB of text", maxInserted>>20)
	}
	return p.inserted <= maxInserted
}

// Expansion returns what aliases and variables have added so far: their bytes, and one for each value.
func (p *Parser) Expansion() int { return p.inserted + maxAliased - p.aliased }
