package rota_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

func TestMain(m *testing.M) {
	rota.SetGenerators(randomstate.Spec, randomstate.Event)
	m.Run()
}
