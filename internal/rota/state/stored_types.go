package state

import (
	"encoding/json"
	"strings"
)

// MarshalJSON writes the type HTTPS by its number.
func (p Published) MarshalJSON() ([]byte, error) {
	type plain Published
	return marshalWithTypeNumbers(plain(p))
}

// MarshalJSON writes the type HTTPS by its number.
func (l Leftover) MarshalJSON() ([]byte, error) {
	type plain Leftover
	return marshalWithTypeNumbers(plain(l))
}

// marshalWithTypeNumbers writes the type HTTPS by its number (RFC 3597). That spelling is part of format 11.
// No text can match, because JSON escapes its quotes.
func marshalWithTypeNumbers(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return []byte(strings.ReplaceAll(string(text), `"type":"HTTPS"`, `"type":"TYPE65"`)), err
}
