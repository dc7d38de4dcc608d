package kinds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/test/run/testdata/record"
)

func sleep(t *testing.T) { time.Sleep(time.Millisecond); record.Ran(t) }

func TestSleeps(t *testing.T)          { sleep(t) }
func TestSleepsInABubble(t *testing.T) { synctest.Test(t, sleep) }
func TestRunsAProgram(t *testing.T)    { testhelp.Uses(t, "BIND"); synctest.Test(t, sleep) }
func TestComputes(t *testing.T)        { record.Ran(t) }
