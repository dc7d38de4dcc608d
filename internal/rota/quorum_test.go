package rota

import (
	"errors"
	"testing"
)

func TestQuorumVotes(t *testing.T) {
	for _, tt := range []struct {
		need string
		want []int // of 1, 2, 3, 4, 5; 0: refused
	}{
		{"", []int{1, 2, 2, 3, 3}},
		{"majority", []int{1, 2, 2, 3, 3}},
		{"any", []int{1, 1, 1, 1, 1}},
		{"all", []int{1, 2, 3, 4, 5}},
		{"1", []int{1, 1, 1, 1, 1}},
		{"60%", []int{1, 2, 2, 3, 3}},
		{"100%", []int{1, 2, 3, 4, 5}},
		{"1%", []int{1, 1, 1, 1, 1}},
		{"66.7%", []int{1, 2, 3, 3, 4}},
		{"0", make([]int, 5)},
		{"-1", make([]int, 5)},
		{"0%", make([]int, 5)},
		{"101%", make([]int, 5)},
		{"NaN%", make([]int, 5)},
		{"most", make([]int, 5)},
	} {
		for i, want := range tt.want {
			got, err := Quorum{Need: tt.need}.Needed(i + 1)
			if got != want || (err == nil) != (want != 0) {
				t.Errorf("%q of %d: got %d, %v; want %d", tt.need, i+1, got, err, want)
			}
		}
	}
	if got, err := (Quorum{Need: "2"}).Needed(1); got != 2 || !errors.Is(err, ErrTooFewVantages) {
		t.Errorf("2 of 1: got %d, %v", got, err)
	}
	if _, err := (Quorum{}).Needed(0); err == nil {
		t.Error("a quorum of nobody")
	}
}
