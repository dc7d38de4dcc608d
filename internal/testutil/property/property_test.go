package property

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestInputsAreRepeated(t *testing.T) {
	inputs := func() (drawn []int) {
		Check(t, func(t *rapid.T) { drawn = append(drawn, rapid.Int().Draw(t, "number")) })
		return drawn
	}
	first, second := inputs(), inputs()
	if !slices.Equal(first, second) {
		t.Errorf("two checks got different inputs:\n%v\n%v", first, second)
	}
	if len(slices.Compact(first)) < 2 {
		t.Errorf("the inputs of one check do not vary: %v", first)
	}
}
