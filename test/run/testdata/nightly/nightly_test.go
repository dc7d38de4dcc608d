package nightly

import (
	"testing"

	"github.com/rota-dns/rota/test/run/testdata/record"
)

//rota:nightlyrace it is a sample

func TestNightly(t *testing.T) { record.Ran(t) }
