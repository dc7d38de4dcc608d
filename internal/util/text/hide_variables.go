package text

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
)

// This file hides the values of variables such as ${HEALTH_TOKEN}. Only the name of the variable says that its value
// is secret, and the id of a target has only the value. The process therefore remembers the texts of its checks, and
// the values that each text got from variables. In such a text it hides only these values. Any other text, such as a
// reason or the path of an earlier configuration, is searched for all long values.

// secretVariables are never forgotten, because events and incidents still name a check after a reload has removed it.
var secretVariables = struct {
	sync.RWMutex
	byText map[string][]string // the keys lack the first slash; a text without variables has no values
	long   []string            // the values that are long enough to search for, without the first slash
}{byText: map[string][]string{}}

// withoutSlash removes the first slash, because a hidden path still begins with a slash.
func withoutSlash(s string) string { return strings.TrimPrefix(s, "/") }

// RememberText notes one text of a check, and hides those values of variables from now on that are a part of it.
func RememberText(whole string, variables ...string) {
	key := withoutSlash(whole)
	if key == "" {
		return
	}
	known := &secretVariables
	known.Lock()
	defer known.Unlock()
	values := known.byText[key]
	for _, value := range variables {
		if value == "" || !strings.Contains(whole, value) || slices.Contains(values, value) {
			continue
		}
		value = strings.Clone(value)
		values = append(values, value)
		if secret := withoutSlash(value); len(secret) >= MinSecret && !slices.Contains(known.long, secret) {
			known.long = append(known.long, secret)
		}
	}
	known.byText[strings.Clone(key)] = values
}

// SecretTexts has, for texts of checks, the values that each text got from variables with a secret's name. It goes with
// the checks to other processes, whose variables may have other values. No decision may depend on it.
type SecretTexts map[string][]string

// UnmarshalJSON also remembers the texts. A process thus hides the values before it can show the checks that came with
// them, whether they came in an event, in a snapshot or with an agent's targets.
func (s *SecretTexts) UnmarshalJSON(encoded []byte) error {
	err := json.Unmarshal(encoded, (*map[string][]string)(s))
	for whole, values := range *s {
		RememberText(whole, values...)
	}
	return err
}

// rememberedVariables returns the values that a text got from variables, and whether RememberText has seen the text.
func rememberedVariables(text string) (values []string, isKnown bool) {
	secretVariables.RLock()
	defer secretVariables.RUnlock()
	values, isKnown = secretVariables.byText[withoutSlash(text)]
	return slices.Clone(values), isKnown
}

// VariablesIn returns the values of variables that a text contains.
func VariablesIn(text string) []string {
	values, isKnown := rememberedVariables(text)
	if isKnown {
		return values
	}
	secretVariables.RLock()
	defer secretVariables.RUnlock()
	for _, value := range secretVariables.long {
		if strings.Contains(text, value) {
			values = append(values, value)
		}
	}
	return values
}

// SecretsOfVariables returns the parts of a text that HideVariables hides, the longest first, because one part may
// contain another. A short value may also occur by chance, so the whole text takes its place.
func SecretsOfVariables(text string) []string {
	secrets := VariablesIn(text)
	for i, value := range secrets {
		if secrets[i] = withoutSlash(value); len(secrets[i]) < MinSecret {
			secrets[i] = withoutSlash(text)
		}
	}
	if _, isKnown := rememberedVariables(text); !isKnown {
		secrets = append(secrets, secretsOfQuotedTexts(text)...)
	}
	slices.SortStableFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	return secrets
}

// secretsOfQuotedTexts finds the texts of checks that a reason quotes, or that stand before the fragment of a URL.
func secretsOfQuotedTexts(text string) (secrets []string) {
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '"' || r == '#' }) {
		if _, isKnown := rememberedVariables(part); isKnown {
			secrets = append(secrets, SecretsOfVariables(part)...)
		}
	}
	return secrets
}

// HideVariables returns a text of a check, or a reason that may quote it, without the remembered values. Hide does not
// apply it to other text, where the same word may be the name of a service.
func HideVariables(text string) string {
	for _, secret := range SecretsOfVariables(text) {
		text = strings.ReplaceAll(text, secret, Hidden)
	}
	return text
}

// hideVariablesInSentence is HideVariables for a path that the punctuation of a sentence may follow. The path itself may
// end with such characters too.
func hideVariablesInSentence(path string) string {
	const maxPunctuation = 8 // limits the work for a text that a server has sent
	shortest := max(len(strings.TrimRight(path, punctuation)), len(path)-maxPunctuation)
	for end := len(path); end >= shortest; end-- {
		if _, isKnown := rememberedVariables(path[:end]); isKnown {
			return HideVariables(path[:end]) + path[end:]
		}
	}
	return HideVariables(path)
}
