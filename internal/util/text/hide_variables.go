package text

import (
	"slices"
	"strings"
	"sync"
)

// This file hides the values of variables such as ${HEALTH_TOKEN}. Only the name of the variable says that its value
// is secret, and the id of a target has only the value. The process therefore remembers the values that its
// configuration has put into checks.

// secretVariables are never forgotten, because events and incidents still name a check after a reload has removed it.
var secretVariables struct {
	sync.RWMutex
	values []string // the longest first, because one value may be a part of another
}

// RememberVariable hides the value of a variable from now on, if it is a part of whole, which is one text of a check.
// A short value occurs in many other texts, so the whole text takes its place.
func RememberVariable(value, whole string) {
	if value == "" || !strings.Contains(whole, value) {
		return
	}
	secret := strings.TrimPrefix(value, "/") // a hidden path still begins with a slash
	if len(secret) < MinSecret {
		secret = strings.TrimPrefix(whole, "/")
	}
	known := &secretVariables
	known.Lock()
	defer known.Unlock()
	if secret == "" || slices.Contains(known.values, secret) {
		return
	}
	known.values = append(known.values, strings.Clone(secret))
	slices.SortStableFunc(known.values, func(a, b string) int { return len(b) - len(a) })
}

// VariablesIn returns the remembered values that a text of a check contains, the longest first. A short value counts
// only if it is the whole text.
func VariablesIn(text string) (values []string) {
	whole := strings.TrimPrefix(text, "/")
	secretVariables.RLock()
	defer secretVariables.RUnlock()
	for _, value := range secretVariables.values {
		isPart := len(value) >= MinSecret && strings.Contains(text, value)
		if isPart || value == whole {
			values = append(values, value)
		}
	}
	return values
}

// HideVariables returns a text of a check, or a reason that may quote it, without the remembered values. Hide does not
// apply it to other text, where the same word may be the name of a service.
func HideVariables(text string) string {
	for _, value := range VariablesIn(text) {
		text = strings.ReplaceAll(text, value, Hidden)
	}
	return text
}
