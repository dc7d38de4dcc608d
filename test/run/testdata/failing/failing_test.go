package failing

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestGood(t *testing.T) { testhelp.Alone(t); t.Log("log of a good test") }
func TestBad(t *testing.T)  { testhelp.Alone(t); t.Error("wrong answer") }
