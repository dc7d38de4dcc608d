package rota

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// Target is an address with a check: what a vantage probes. Services with the same check of the same address share it.
type Target struct {
	ID      TargetID   `json:"id"`
	Address netip.Addr `json:"address"`        // may carry a zone id
	Check   *Check     `json:"check"`          // never nil; must not be changed, because targets share it
	Lazy    bool       `json:"lazy,omitempty"` // no answer depends on it now, so it is probed every SlowInterval

	// OwnProbes means that the failed connections of other targets with the same port do not count for this target.
	OwnProbes bool `json:"own_probes,omitempty"`

	Measures RuleSet `json:"measures,omitempty"` // rules whose loads belong in reports; no part of ID, so Policy.Balance changes no verdict
}

// TargetID identifies a target by its check and address. It is the same on every node, also after a restart.
type TargetID string

// NewTarget returns the target for a check of an address.
func NewTarget(addr netip.Addr, c Check) Target { return NewTargetWithKey(addr, &c, c.Key()) }

// NewTargetWithKey is NewTarget for a check with a known key.
func NewTargetWithKey(addr netip.Addr, c *Check, key string) Target {
	var room [128]byte
	return Target{ID: TargetID(appendTargetID(room[:0], addr, key)), Address: addr, Check: c}
}

// appendTargetID adds the id of the target with an address and a check that has this key.
func appendTargetID(to []byte, addr netip.Addr, key string) []byte {
	before, after, _ := strings.Cut(key, "{}")
	if to = append(to, before...); addr.Is6() {
		to = append(addr.AppendTo(append(to, '[')), ']')
	} else {
		to = addr.AppendTo(to)
	}
	return append(to, after...)
}

// IsReported reports whether nobody probes the target, because its status is reported (KindAgent).
func (id TargetID) IsReported() bool { return strings.HasPrefix(string(id), string(KindAgent)+"://") }

// Shown returns the id without secrets. Targets that differ only in a secret look the same.
func (id TargetID) Shown() TargetID { return TargetID(text.Hide(string(id))) }

// Question returns what the check of a target asks, for people: the id without timing, conditions and secrets.
func (id TargetID) Question() string { return id.Shown().QuestionWithSecrets() }

// QuestionWithSecrets is Question for comparing targets. It must not be shown.
func (id TargetID) QuestionWithSecrets() string {
	question, rest, _ := strings.Cut(string(id), "#")
	before := map[string]string{"query": "/", "service": "/", "query_type": " ", "path_from": " path ", "host": " host ", "command": " "}
	parts := map[string]string{}
	for rest != "" {
		key, after, _ := strings.Cut(rest, "=")
		quoted, err := strconv.QuotedPrefix(after)
		if err != nil {
			break
		}
		if value, err := strconv.Unquote(quoted); err == nil && before[key] != "" {
			parts[key] += before[key] + value
		}
		rest = strings.TrimPrefix(after[len(quoted):], "&")
	}
	return question + parts["query"] + parts["service"] + parts["query_type"] + parts["path_from"] + parts["host"] + parts["command"]
}
