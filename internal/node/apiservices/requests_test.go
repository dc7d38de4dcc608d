package apiservices

import (
	"errors"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestRequestAtTheFirstStartMustBeRepeated(t *testing.T) {
	r := New(Options{Config: func() *config.Config { return new(config.Config) }})
	q := state.ServiceRequest{Service: "new.example.test.", Delete: true}
	if _, _, err := r.plan(new(state.State), q, auth.Caller{}); !errors.Is(err, api.ErrNoLeader) {
		t.Error("at the first start: ", err)
	}
}
