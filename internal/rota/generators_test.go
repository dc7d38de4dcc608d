package rota_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/randomstate"
	"github.com/rota-dns/rota/internal/rota"
)

func TestMain(m *testing.M) {
	rota.SetGenerators(randomstate.Spec, randomstate.Event)
	m.Run()
}
