package main

import (
	"fmt"
	"testing"

	"github.com/rota-dns/rota/internal/api"
)

// Healthy services never push others out of the table, and a failure of many does not hide that of one.
func TestTroubleIsListedFirst(t *testing.T) {
	o := overview{Problems: &api.List[api.Problem]{Items: make([]api.Problem, 1)}}
	for i := range maxListed {
		hurt := fmt.Sprint("hurt", i)
		o.Services.Items = append(o.Services.Items, api.ServiceView{Service: fmt.Sprint("good", i), Status: "up"}, api.ServiceView{Service: hurt, Status: "degraded"})
		o.Problems.Items[0].Services = append(o.Problems.Items[0].Services, hurt)
	}
	o.Services.Items = append(o.Services.Items, api.ServiceView{Service: "alone", Status: "degraded"})
	if got := o.listed(); len(got) != maxListed || got[0].Service != "alone" || got[maxListed-1].Status != "degraded" {
		t.Errorf("%d services, from %s to %s", len(got), got[0].Service, got[len(got)-1].Service)
	}
}
