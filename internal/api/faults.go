package api

import (
	"fmt"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rota-dns/rota/internal/util/text"
)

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
// number, a boolean or a short text, and not the whole body.
func shortFault(fault *huma.ErrorDetail) *huma.ErrorDetail {
	short := &huma.ErrorDetail{Message: text.CleanReason("%s", fault.Message), Location: text.CleanReason("%s", fault.Location)}
	if fault.Location == "body" {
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
