package config

import (
	"errors"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/rota"
)

// hidden is what every way of printing a Secret shows.
const hidden = rota.Hidden

// Secret is a value that no log, error, answer, metric or dump may show.
type Secret = rota.Secret

// errHidden refuses text in which a secret was hidden: it would be taken for the secret.
var errHidden = errors.New("has " + hidden + ", which is written where a secret was hidden: write {file: PATH}, {env: NAME} or {credential: NAME} instead")

// headerTokenProblem says why a token cannot be sent in a header of HTTP, and what to do. It is empty for one that can.
func headerTokenProblem(token Secret) (problem, hint string) {
	first, rest, _ := strings.Cut(token.Reveal(), " ")
	field, named := strings.CutSuffix(first, ":")
	switch {
	case strings.ContainsFunc(token.Reveal(), unicode.IsControl):
		return "the token has several lines", "the token alone, in one line"
	case rest != "" && (strings.EqualFold(first, "Bearer") || named && rota.SecretName(field)): // a passphrase may have blanks and colons, too
		return "the beginning of an HTTP header stands before the token", "leave only the token, without the words before it"
	}
	return "", ""
}
