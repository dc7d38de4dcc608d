package config

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/config/source"
)

// Variables identifies the values that the files of a configuration got for their ${NAME}s.
type Variables struct {
	// Hash covers all names and values. It is empty if the files use no variable. Nodes store it, so it must be the
	// same in every release. No reply may contain it, because a short secret could be guessed from it.
	Hash string
	// Empty is the number of variables without a value.
	Empty int
}

// substitutions has a digest of each value that the parser has inserted, by the name of the variable.
type substitutions map[string]source.Digest

// recording returns a function like env that also records each value.
func (s substitutions) recording(env func(string) (string, bool)) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, isSet := env(name)
		s[name] = source.DigestOf(value)
		return value, isSet
	}
}

func (s substitutions) variables() (v Variables) {
	if len(s) == 0 {
		return v
	}
	hash := sha256.New()
	empty := source.DigestOf("")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(hash, "%s=%x\n", name, s[name])
		if s[name] == empty {
			v.Empty++
		}
	}
	v.Hash = fmt.Sprintf("%x", hash.Sum(nil))
	return v
}
