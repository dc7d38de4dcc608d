package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// errorOf returns the answer of a server without added services.
func errorOf(t *testing.T, method, path string) (out errorAnswer) {
	t.Helper()
	o := optionsOf(statustest.Newest(t))
	o.ChangeService = func(context.Context, state.ServiceRequest) (state.ServiceResult, error) {
		return state.ServiceResult{}, fmt.Errorf("the service: %w", state.ErrNotAdded)
	}
	w := call(server(t, o), asUnix(httptest.NewRequest(method, path, nil)))
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || out.Status != w.Code {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
		t.Errorf("%s %s has the type %s", method, path, got)
	}
	return out
}

func TestErrorCodes(t *testing.T) {
	for _, c := range []struct {
		method, path string
		status       int
		code         string
	}{
		{"GET", "/api/v1/nothing", 404, "no_such_path"},
		{"GET", DefinitionsPath + "/new.example.org", 404, "not_added"},
		{"DELETE", DefinitionsPath + "/new.example.org/endpoints/192.0.2.1", 404, "not_added"},
		{"DELETE", DefinitionsPath + "/" + statustest.API, 409, "not_added"},
		{"GET", "/api/v1/services/new.example.org", 404, ""},
		{"DELETE", "/api/v1/services", 405, ""},
	} {
		if got := errorOf(t, c.method, c.path); got.Status != c.status || got.Code != c.code {
			t.Errorf("%s %s: got %d %q, want %d %q", c.method, c.path, got.Status, got.Code, c.status, c.code)
		}
	}
}

func TestValueOfAnUnknownKeyIsNotRepeated(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/api/v1/overrides", strings.NewReader(`{"password": "hunter2"}`))
	r.Header.Set("Content-Type", "application/json")
	w := call(server(t, optionsOf(statustest.Newest(t))), asUnix(r))
	statustest.Mentions(t, w.Body.String(), "body.password", "!hunter2")
}

// The schema forbids unknown keys, so a client that checks answers against it would refuse a code that it lacks.
func TestSchemaOfErrorsHasTheCode(t *testing.T) {
	type schema struct{ Properties map[string]any }
	s := server(t, optionsOf(statustest.Newest(t)))
	document := decode[struct {
		Components struct{ Schemas map[string]schema }
	}](t, get(s, "/openapi.json"))
	for _, key := range []string{"code", "detail", "errors"} {
		if document.Components.Schemas["ErrorModel"].Properties[key] == nil {
			t.Errorf("the schema lacks %s", key)
		}
	}
}

func TestWarningsAreSentWithAndWithoutCodes(t *testing.T) {
	warnings := []state.Warning{{Text: "first"}, {Code: state.WarningEndpointsRemoved, Text: "second"}}
	o := optionsOf(statustest.Newest(t))
	o.ChangeService = func(context.Context, state.ServiceRequest) (state.ServiceResult, error) {
		return state.ServiceResult{Warnings: warnings}, nil
	}
	w := callAsViewer(server(t, o), http.MethodPut, DefinitionsPath+"/new.example.org?dry_run=true")
	statustest.Mentions(t, w.Body.String(), `"warning_details":[{"text":"first"},{"code":"endpoints_removed","text":"second"}]`)
	if got := decode[DefinitionReply](t, w).Warnings; !slices.Equal(got, []string{"first", "second"}) {
		t.Error(got)
	}
}
