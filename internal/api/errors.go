package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/rota"
)

// errorAnswer is huma's error in the format of RFC 9457, with what programs and the pages need besides its text.
type errorAnswer struct {
	huma.ErrorModel
	Code string `json:"code,omitempty"`

	cause error // for the pages, which have their own words for a rota.Refusal; may be nil
}

// The values of errorAnswer.Code. Programs depend on them, so a released code keeps its name and its meaning.
const (
	CodeNoSuchPath = "no_such_path" // the address is wrong, or the node is too old for the operation
	CodeNotAdded   = "not_added"    // no request has defined the service or the endpoint
)

func (e *errorAnswer) Unwrap() error { return e.cause }

// describeErrorCode adds the code to huma's schema of errors, which allows no unknown keys.
func describeErrorCode(document *huma.OpenAPI) {
	document.Components.Schemas.Map()["ErrorModel"].Properties["code"] = &huma.Schema{
		Type: huma.TypeString,
		Description: "Tells apart errors with the same status, for programs: no_such_path or not_added. " +
			"Most errors have no code, and older nodes send none.",
	}
}

// newError returns an error without a code. detail must be safe to show. cause may be nil.
func newError(status int, detail string, cause error) *errorAnswer {
	return &errorAnswer{ErrorModel: huma.ErrorModel{Status: status, Title: http.StatusText(status), Detail: detail}, cause: cause}
}

// codedError returns an error that programs tell apart from others with its status. detail must be safe to show.
func codedError(status int, code, detail string) *errorAnswer {
	err := newError(status, detail, nil)
	err.Code = code
	return err
}

// refusedOrder returns the error for a refusal. It is not shortened, because the remedy stands at its end.
func refusedOrder(r *rota.Refusal) error { return newError(http.StatusConflict, r.Error(), r) }
