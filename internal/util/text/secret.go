package text

import "fmt"

// Secret is a value that no log, error, answer, metric or dump may show. Every way of printing or encoding it gives "***";
// only Reveal gives the value.
type Secret struct {
	value string
	from  string // where it came from, such as file:/etc/rota/tsig.key; empty when it stands in the configuration
}

// NewSecret hides value. from is the place that it was read from, as a Place says it; empty: none.
func NewSecret(value, from string) Secret { return Secret{value, from} }

// Reveal returns the value. Call it where the value is used, and keep the result in no structure.
func (s Secret) Reveal() string { return s.value }

// IsZero reports whether there is no value.
func (s Secret) IsZero() bool { return s.value == "" }

// Source says where the value came from: file:PATH, env:NAME, credential:NAME, or "" when it stood in the configuration.
func (s Secret) Source() string { return s.from }

// String returns "***".
func (s Secret) String() string { return Hidden }

// GoString returns "***".
func (s Secret) GoString() string { return Hidden }

// Format writes "***" for every verb and flag.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(Hidden)) }

// MarshalText returns "***". Loggers ask for it, too.
func (s Secret) MarshalText() ([]byte, error) { return []byte(Hidden), nil }

// MarshalJSON returns "***" as a JSON string.
func (s Secret) MarshalJSON() ([]byte, error) { return []byte(`"` + Hidden + `"`), nil }

// MarshalYAML returns "***".
func (s Secret) MarshalYAML() (any, error) { return Hidden, nil }
