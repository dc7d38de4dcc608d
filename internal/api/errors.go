package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// errorAnswer is huma's error in the format of RFC 9457, with what programs and the pages need besides its text.
type errorAnswer struct {
	huma.ErrorModel
	Code string `json:"code,omitempty"`

	Refused []status.FailedBack `json:"refused,omitempty"` // only of a failback

	cause error // for the pages, which have their own words for a rota.Refusal; may be nil
}

// The values of errorAnswer.Code. Programs depend on them, so a released code keeps its name and its meaning.
const (
	CodeNoSuchPath = "no_such_path" // the address is wrong, or the node lacks the operation
	CodeNotAdded   = "not_added"    // no request has defined the service or the endpoint
)

func (e *errorAnswer) Unwrap() error { return e.cause }

// describeErrorFields adds the fields of errorAnswer to huma's schema of errors, which allows no unknown keys.
func describeErrorFields(document *huma.OpenAPI) {
	document.Components.Schemas.Map()["ErrorModel"].Properties["code"] = &huma.Schema{
		Type: huma.TypeString,
		Description: "Tells apart errors with the same status, for programs: no_such_path or not_added. " +
			"Most errors have no code.",
	}
	refused := document.Components.Schemas.Schema(reflect.TypeFor[status.FailedBack](), true, "")
	document.Components.Schemas.Map()["ErrorModel"].Properties["refused"] = &huma.Schema{
		Type: huma.TypeArray, Items: refused,
		Description: "The result for each service, if a failback is refused for all of them. Absent with more than 1000 services.",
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

func statusError(status int, format string, args ...any) error {
	return huma.NewError(status, text.CleanReason(format, args...))
}

// retryLater marks an error after which the client should try again.
func retryLater(err error) error {
	return huma.ErrorWithHeaders(err, http.Header{"Retry-After": {"2"}})
}

// Errors that an Operator wraps, besides ErrNoLeader.
var (
	ErrNoSuch   = errors.New("no such thing")
	ErrConflict = errors.New("refused")
	ErrBusy     = errors.New("busy")
)

// appendProblem returns the API's error for an event that was not appended.
func appendProblem(err error) error {
	if advised, ok := errors.AsType[advisedError](err); ok {
		return advised.problem()
	}
	switch {
	case errors.Is(err, ErrNoLeader):
		return retryLater(statusError(http.StatusServiceUnavailable, "%v; nothing was changed, try again", err))
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return statusError(http.StatusServiceUnavailable, "no leader confirmed this in time; it may still be done: look with `rota events` before trying again")
	}
	return newError(http.StatusUnprocessableEntity, text.CleanReason("%v", err), err)
}

// maxDetail limits the text of an Operator's error, in bytes.
const maxDetail = 2000

// operatorProblem returns the API's error for an error of an Operator.
func operatorProblem(err error) error {
	text := text.Truncate(text.ReplaceUnsafe(err.Error(), "\n"), maxDetail)
	var large *http.MaxBytesError
	switch {
	case errors.Is(err, ErrNoLeader):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, text+"; nothing was changed, try again"))
	case errors.Is(err, ErrBusy):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, text))
	case errors.Is(err, ErrNoSuch):
		return huma.NewError(http.StatusNotFound, text)
	case errors.Is(err, ErrConflict):
		return huma.NewError(http.StatusConflict, text)
	case errors.As(err, &large):
		return tooLarge()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return retryLater(huma.NewError(http.StatusServiceUnavailable, "not confirmed in time ("+text+"); it may still be done: look with `rota cluster status` before trying again"))
	}
	return huma.NewError(http.StatusUnprocessableEntity, text)
}

// fail answers with an error where huma does not do it.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	status := http.StatusInternalServerError
	if s, ok := errors.AsType[huma.StatusError](err); ok {
		status = s.GetStatus()
	}
	if more, ok := errors.AsType[huma.HeadersError](err); ok {
		maps.Copy(w.Header(), more.GetHeaders())
	}
	refuse(w, r, &auth.Refusal{Status: status, Detail: err.Error()})
}

// refuse answers with an error in the format of RFC 9457.
func refuse(w http.ResponseWriter, r *http.Request, bad *auth.Refusal) {
	writeError(w, r, newError(bad.Status, bad.Detail, nil))
}

func writeError(w http.ResponseWriter, r *http.Request, bad *errorAnswer) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(bad.Status)
	if r.Method == http.MethodHead {
		return
	}
	_ = json.NewEncoder(w).Encode(bad)
}

// Refuse answers a request of Options.ToLeader with an error.
func Refuse(w http.ResponseWriter, r *http.Request, status int, detail string) {
	refuse(w, r, &auth.Refusal{Status: status, Detail: detail})
}

// maxFaults limits the entries in the list `errors` of a refusal.
const maxFaults = 20

// shortenFaults is a huma.Transformer that keeps every refusal short, however large the request is. huma lists each
// fault together with the value in which it has found the fault. For an unknown key that is the whole object, so the
// list would grow with the square of the body.
func shortenFaults(_ huma.Context, _ string, response any) (any, error) {
	refusal, ok := response.(*huma.ErrorModel)
	if !ok || len(refusal.Errors) == 0 {
		return response, nil
	}
	short := *refusal
	short.Errors = nil
	for _, fault := range refusal.Errors[:min(len(refusal.Errors), maxFaults)] {
		short.Errors = append(short.Errors, shortFault(fault))
	}
	if len(refusal.Errors) > maxFaults {
		short.Detail += fmt.Sprintf(" (%d of %d errors are listed)", maxFaults, len(refusal.Errors))
	}
	return &short, nil
}

// shortFault cuts the texts of a fault, because they may quote the request. It keeps the value only if that is a
// number, a boolean or a short text, and not the whole body. An unknown key may be a misspelled key of a secret.
func shortFault(fault *huma.ErrorDetail) *huma.ErrorDetail {
	short := &huma.ErrorDetail{Message: text.CleanReason("%s", fault.Message), Location: text.CleanReason("%s", fault.Location)}
	if fault.Location == "body" || fault.Message == validation.MsgUnexpectedProperty {
		return short
	}
	switch value := fault.Value.(type) {
	case bool, float64, int, int64, uint64:
		short.Value = value
	case string:
		if len(value) <= text.MaxReason {
			short.Value = value
		}
	}
	return short
}
