package api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rota-dns/rota/internal/api/auth"
)

// route describes an operation.
type route struct {
	method, path string
	id           string
	access       auth.Access
	summary      string
	errors       []int
}

func (r route) pattern() string { return r.method + " " + r.path }

// operation returns a new description of the route, which the caller and huma may change.
func (r route) operation() huma.Operation {
	op := huma.Operation{
		OperationID: r.id, Method: r.method, Path: r.path, Summary: r.summary,
		Errors: slices.Clone(r.errors), MaxBodyBytes: maxBody,
		Description: "Access: " + r.access.String() + ".",
	}
	if takesHere(r.pattern()) {
		op.BodyReadTimeout = -1 // readHere has read the body, and after its end a deadline would cancel the request
	}
	if slices.Contains(limitedOperations, r.id) {
		op.Description += " Also for a token that is limited to names."
	}
	// Without this, generated clients send no token. An empty requirement means that a caller may also have none.
	op.Security = []map[string][]string{{"token": {}}}
	if r.access.Allows(auth.RoleAnonymous) {
		op.Security = append(op.Security, map[string][]string{})
	}
	return op
}

// declare adds a route, whose operation the function define registers with huma.
//
// huma inspects all types of an operation by reflection, and most nodes are asked for only a few operations. So define
// runs at the route's first request, and again for the OpenAPI document. Each call gets its own huma API, because huma
// reads its schemas without a lock while it serves a request.
func (s *Server) declare(r route, define func(huma.API, huma.Operation)) {
	s.access[r.pattern()] = r.access
	if slices.Contains(limitedOperations, r.id) {
		s.limited[r.pattern()] = true
	}
	addTo := func(a huma.API) { define(a, r.operation()) }
	s.declared = append(s.declared, addTo)
	handler := sync.OnceValue(func() http.Handler {
		mux := http.NewServeMux()
		addTo(s.newAPI(mux))
		return mux
	})
	s.mux.HandleFunc(r.pattern(), func(w http.ResponseWriter, request *http.Request) {
		handler().ServeHTTP(w, request)
	})
}

// register declares a route whose handler returns the body of the response.
func register[I, O any](s *Server, r route, h func(context.Context, *I) (*O, error)) {
	s.declare(r, func(a huma.API, op huma.Operation) { huma.Register(a, op, withBody(h)) })
}

// describe returns the description of all declared routes.
func (s *Server) describe() *huma.OpenAPI {
	a := s.newAPI(http.NewServeMux())
	for _, addTo := range s.declared {
		addTo(a)
	}
	describeErrorFields(a.OpenAPI())
	describeEnums(a.OpenAPI().Components.Schemas)
	return a.OpenAPI()
}

// document returns the OpenAPI document as JSON.
func (s *Server) document() ([]byte, error) { return json.MarshalIndent(s.describe(), "", "  ") }

const schemaPrefix = "#/components/schemas/"

// newAPI makes a huma API on a mux, without huma's own pages.
func (s *Server) newAPI(mux *http.ServeMux) huma.API {
	format := huma.Format{Marshal: writeJSON, Unmarshal: unmarshal}
	config := huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title: "rota", Version: s.o.Version,
				Description: "DNS kept true to who is on duty. Over the unix socket the file's permissions decide who may call; over TCP a bearer token does. " +
					"Every answer carries Rota-State-Index and Rota-State-Time: the last event in the state it was read from. " +
					"Rota-State-Since says since when that state may be older than the cluster's; without it the state is current.",
				License: &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"},
			},
			Components: &huma.Components{
				Schemas:         huma.NewMapRegistry(schemaPrefix, huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}},
			},
		},
		Formats:                      map[string]huma.Format{"application/json": format, "json": format},
		DefaultFormat:                "application/json",
		RejectUnknownQueryParameters: true,
		Transformers:                 []huma.Transformer{shortenFaults},
	}
	a := humago.New(mux, config)
	a.UseMiddleware(func(c huma.Context, next func(huma.Context)) {
		request, _ := humago.Unwrap(c)
		encodeNamesInURL(request)
		next(c)
	})
	return a
}

// OpenAPI returns the OpenAPI 3.1 document of the API as JSON, for a version of rota. schemas is Options.DefinitionSchemas.
func OpenAPI(version string, schemas func(prefix string) map[string]any) ([]byte, error) {
	s, err := newServer(Options{Version: version, DefinitionSchemas: schemas})
	if err != nil {
		return nil, err
	}
	return s.openapi()
}

func (s *Server) serveDocument(w http.ResponseWriter, _ *http.Request) {
	document, err := s.openapi()
	if err != nil {
		say(w, http.StatusInternalServerError, "rota cannot write its OpenAPI document: "+err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/openapi+json")
	_, _ = w.Write(document)
}
