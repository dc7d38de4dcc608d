package config

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// SourceList describes what a configuration was made of, without the content. It can be stored.
type SourceList struct {
	Files       []string `json:"files"`
	Patterns    []string `json:"patterns,omitempty"`  // of includes
	Fingerprint string   `json:"fingerprint"`         // as Sources.Fingerprint
	Variables   []string `json:"variables,omitempty"` // names in the environment
	Values      string   `json:"values"`              // hash of the variables
}

// List returns the description of s.
func (s Sources) List() SourceList {
	l := SourceList{Fingerprint: s.Fingerprint()}
	for path := range s.digests {
		l.Files = append(l.Files, path)
	}
	for pattern := range s.globs {
		l.Patterns = append(l.Patterns, pattern)
	}
	for _, v := range s.variables {
		name, _, _ := strings.Cut(v, "=")
		l.Variables = append(l.Variables, name)
	}
	l.Values = hashVariables(s.variables)
	slices.Sort(l.Files)
	slices.Sort(l.Patterns)
	return l
}

// variableText describes a variable of the environment with a hash of its value, which may be a secret.
func variableText(name string, env func(string) (string, bool)) string {
	value, ok := env(name)
	return fmt.Sprintf("%s=%x", name, sha256.Sum256(fmt.Append(nil, value, ok)))
}

func hashVariables(texts []string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", texts)))
}

// Unchanged reports whether a configuration that starts at path has the same files with the same content now, and the same values of variables.
func (l SourceList) Unchanged(path string, env func(string) (string, bool)) bool {
	var variables []string
	for _, name := range l.Variables {
		variables = append(variables, variableText(name, env))
	}
	if hashVariables(variables) != l.Values {
		return false
	}
	s := Sources{digests: map[string]digest{}, globs: map[string]matches{}}
	for _, f := range l.Files {
		s.digests[f] = digest{}
	}
	for _, p := range l.Patterns {
		s.globs[p] = matches{}
	}
	now := newPoller(machine{}).poll(s)
	return slices.Contains(l.Files, path) && hex.EncodeToString(now[:]) == l.Fingerprint
}
