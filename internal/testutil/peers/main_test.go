package peers

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	Offline()
	goleak.VerifyTestMain(m)
}
