// Package settings lets a type of publishers or of receivers declare its configuration keys beside its own code.
// internal/config reads, checks, shows and documents the keys from these declarations, so it does not know the types,
// and they do not know YAML.
package settings

import (
	"time"

	"github.com/rota-dns/rota/internal/util/text"
)

// Keys declares configuration keys. to is where the value of a key is stored; its value before is the default. doc is
// one line of documentation.
type Keys interface {
	// API declares url, proxy and insecure. Without a default, url is required.
	API(url *string, proxy *text.Secret)
	// RegionalAPI is like API, but without url the region decides it.
	RegionalAPI(url *string, proxy *text.Secret)
	// Webhook is like API, but url is required and must be encrypted, except on this machine. Its path is never shown.
	// There is no key insecure.
	Webhook(url *string, proxy *text.Secret)

	// Token declares the required key token, which is sent in an HTTP header.
	Token(to *text.Secret)
	Secret(to *text.Secret, key string, need Need, doc string)
	// Account is the name of an account. It is treated as a secret, but may be written in the configuration itself without a warning.
	Account(to *text.Secret, key string, need Need, doc string)
	// Text is one line that is not empty.
	Text(to *string, key string, need Need, doc string)
	Pattern(to *string, key string, p Pattern, doc string)
	Word(to *string, key string, words []string, doc string)
	// Choice has one word for true and one for false.
	Choice(to *bool, key, yes, no, doc string)
	Bool(to *bool, key, doc string)
	Number(to *int, key string, from, most int, doc string)
	// Path is a required file. A relative path begins at the directory of the configuration.
	Path(to *string, key, doc string)
	// Command is a program and its arguments.
	Command(to *[]string, key string, need Need, doc string)
	// Program is a program with or without arguments.
	Program(to *[]string, key, doc string)
	// Servers are name servers as HOST:PORT.
	Servers(to *[]string, key string, need Need, doc string)
	// Timeout declares the key timeout.
	Timeout(to *time.Duration)

	// Check sets a function that is called after all keys were read. It may call Has and Refuse.
	Check(func())
	// Has reports whether the configuration has a key, even with a wrong value.
	Has(key string) bool
	// Refuse reports an error of a key, or of all settings if key is empty. advice says what to write instead, or is empty.
	Refuse(key, advice, format string, args ...any)
}

// Need says whether a key is required.
type Need bool

// The needs.
const (
	Required Need = true
	Optional Need = false
)

// Pattern is the format of a text.
type Pattern struct {
	Want    string // what it is, as in "a region"
	Pattern string // regular expression (RE2) for the whole text
	Wrong   string // the error after a wrong text, as in "is no region: want one such as eu-central-1"
}

// NoProxy as the URL of a proxy means that the API is reached without a proxy, even if the environment has one.
const NoProxy = "off"
