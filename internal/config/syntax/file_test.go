package syntax

import (
	"strings"
	"testing"
)

func TestLineFrom(t *testing.T) {
	lines := []string{
		"short é", "", strings.Repeat("aé€😀 ", 700), strings.Repeat("x", columnsPerMark), strings.Repeat("é", 2*columnsPerMark+1),
	}
	for _, end := range []string{"\n", "\r\n"} {
		file := NewFile("", strings.Join(lines, end))
		for i, line := range lines {
			characters := []rune(line)
			for column := 1; column < len(characters)+3; column++ {
				want := string(characters[min(column-1, len(characters)):])
				if got := file.lineFrom(i+1, column); got != want {
					t.Fatalf("line %d, column %d: got %.20q, want %.20q", i+1, column, got, want)
				}
			}
			if got, want := len(file.marks[i+1]), max(len(characters)-1, 0)/columnsPerMark; got != want {
				t.Errorf("line %d has %d marks, want %d", i+1, got, want)
			}
		}
	}
}
