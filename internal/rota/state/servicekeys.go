package state

import "github.com/rota-dns/rota/internal/rota"

// laterServiceKeys has the keys of a service that are newer than services from the API. A fall of the format leaves them in the texts of requests.
var laterServiceKeys = []struct {
	format int
	paths  []string
	forget func(*rota.Service)
}{
	{8, []string{"policy.without_leader"}, forgetFormat8OfService},
}

// UnknownServiceKeys returns the keys of a service that some node may not know, as paths with dots.
func (r Revision) UnknownServiceKeys() (out []string) {
	for _, k := range laterServiceKeys {
		if k.format > r.format {
			out = append(out, k.paths...)
		}
	}
	return out
}

// WithoutUnknownKeys returns a service without the settings of UnknownServiceKeys.
func (r Revision) WithoutUnknownKeys(v rota.Service) rota.Service {
	for _, k := range laterServiceKeys {
		if k.format > r.format {
			k.forget(&v)
		}
	}
	return v
}
