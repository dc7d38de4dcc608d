package failing

import "testing"

func TestGood(t *testing.T) { t.Log("log of a good test") }
func TestBad(t *testing.T)  { t.Error("wrong answer") }
