package text

import "fmt"

// EnumName returns the word for the number of a constant.
func EnumName(names []string, i int) string {
	if i < 0 || i >= len(names) {
		return fmt.Sprintf("#%d", i)
	}
	return names[i]
}

// EnumValue returns the number of a constant for its word.
func EnumValue(names []string, s string) (int, error) {
	for i, n := range names {
		if n == s {
			return i, nil
		}
	}
	return 0, fmt.Errorf("unknown word %q, want one of %q", s, names)
}
