package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
)

func FuzzStrictJSON(f *testing.F) {
	f.Add([]byte(`{"a":[1,{"b":null}],"c":"x"}`))
	f.Add([]byte(`{"a":1,"a":2}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var v any
		if unmarshal(data, &v) == nil && !json.Valid(data) {
			t.Errorf("%q is taken and is no JSON", data)
		}
	})
}

// Pages call the operations with what a browser sent, which huma has not checked.
func TestLimitsOfOperations(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	long := strings.Repeat("*", 301)
	_, err1 := s.Writer.SetOverride(t.Context(), OverrideRequest{Match: long, Action: "drain", Reason: "x"})
	_, err2 := s.Writer.LiftOverride(t.Context(), LiftRequest{Match: long})
	_, err3 := s.Writer.Instruct(t.Context(), InstructionRequest{Names: make([]string, 20_001)})
	_, err4 := s.Writer.Freeze(t.Context(), FreezeRequest{Reason: long})
	_, err5 := s.Writer.Thaw(t.Context(), ThawRequest{Reason: long})
	for i, err := range []error{err1, err2, err3, err4, err5} {
		if err == nil || !strings.Contains(err.Error(), "is too long") {
			t.Errorf("%d: %v", i, err)
		}
	}
}
