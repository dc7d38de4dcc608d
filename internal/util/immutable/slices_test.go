package immutable

import (
	"reflect"
	"slices"
	"testing"
)

func TestFilterAndExcept(t *testing.T) {
	for _, c := range []struct {
		name             string
		list, drop, want []int
	}{
		{"nil", nil, []int{1}, nil},
		{"empty", []int{}, []int{1}, []int{}},
		{"all stay", []int{2, 1}, nil, []int{2, 1}},
		{"some stay", []int{3, 1, 2, 3, 1}, []int{1}, []int{3, 2, 3}},
		{"none stays", []int{1, 2}, []int{2, 1}, []int{}},
	} {
		before := slices.Clone(c.list)
		for function, got := range map[string][]int{
			"Filter": Filter(c.list, func(x int) bool { return !slices.Contains(c.drop, x) }),
			"Except": Except(c.list, c.drop),
		} {
			if !reflect.DeepEqual(got, c.want) {
				t.Errorf("%s: %s returns %#v, want %#v", c.name, function, got, c.want)
			}
			if clear(got); !slices.Equal(c.list, before) {
				t.Errorf("%s: %s changes the list, or shares its memory", c.name, function)
			}
		}
	}
}
