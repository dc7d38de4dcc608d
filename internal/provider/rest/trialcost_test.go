package rest

import (
	"net/http"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

func TestStrictestLimitDecidesCostOfTrial(t *testing.T) {
	client, _ := restTo(t, func(http.ResponseWriter, *http.Request) {})
	client.SetLimits("", LimitedTo(Limit{Most: 10, Per: time.Second}, Limit{Most: 1800, Per: time.Hour}))
	ctx, cost := provider.WithTrial(t.Context())
	for range 3 {
		if err := client.Get(ctx, "/zones", nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	if cost.Total() != 6*time.Second {
		t.Errorf("three requests cost %v", cost.Total())
	}
}
