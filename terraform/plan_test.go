package main

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/resource"
)

func TestOnlyADestroyedServiceGetsAWarning(t *testing.T) {
	for k, want := range map[*kind]int{serviceKind: 1, endpointKind: 0} {
		var req resource.ModifyPlanRequest
		var resp resource.ModifyPlanResponse
		req.State.Raw = valueOf(t, `{"`+k.serviceAttribute+`": "www.example.org"}`)
		r := definitionResource{kind: k}
		r.ModifyPlan(t.Context(), req, &resp)
		if resp.Diagnostics.WarningsCount() != want {
			t.Errorf("got %v, want %d warnings", resp.Diagnostics, want)
		}
	}
}
