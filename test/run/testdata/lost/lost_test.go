package lost

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestTwoMarks(t *testing.T) { testhelp.NoRace(t); testhelp.Alone(t) }
