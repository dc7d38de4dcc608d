package norace

import (
	"testing"

	"github.com/rota-dns/rota/test/run/testdata/record"
)

//rota:norace it is a sample

func TestDirective(t *testing.T) { record.Ran(t) }
