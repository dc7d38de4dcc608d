package rest

import (
	"encoding/json"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// CachingDriver is a driver that keeps ids of zones, or credentials that are not in the configuration.
type CachingDriver interface {
	// Forget makes the next call get the credentials and the id of the zone anew. zone may be empty. It sends no request.
	Forget(zone rota.Name)
}

// forgetIfRefused gets the error of a call that is not about single names. A refusal does not show its cause: APIs
// answer the id of a zone that was created again with 400, 403 or 404.
func (l *Backend) forgetIfRefused(zone rota.Name, err error) {
	if d, ok := l.Driver.(CachingDriver); ok && err != nil && provider.ReasonOf(err).IsRefusal() {
		d.Forget(zone)
	}
}

// wordsOf returns the text of an error in a format that the driver does not know, such as that of a gateway before the API.
func wordsOf(a *Answer) string {
	var value any
	switch {
	case json.Unmarshal(a.Body, &value) == nil:
		return strings.Join(AppendStrings(value, nil), "; ")
	case isHTML(a.Header, a.Body):
		return ""
	}
	return strings.TrimSpace(string(a.Body))
}
