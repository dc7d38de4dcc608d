//go:build never

package marks

import "testing"

func TestExcluded(*testing.T) {}
