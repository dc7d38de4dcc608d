package immutable

import "slices"

// ChangedItems calls visit for the items of two sorted lists that are only in one of them or differ, for the latter with both.
func ChangedItems[T any](a, b []T, order func(x, y *T) int, equal func(x, y *T) bool, visit func(*T)) {
	if SameSlice(a, b) {
		return
	}
	for len(a) > 0 || len(b) > 0 {
		switch {
		case len(b) == 0 || len(a) > 0 && order(&a[0], &b[0]) < 0:
			visit(&a[0])
			a = a[1:]
		case len(a) == 0 || order(&a[0], &b[0]) > 0:
			visit(&b[0])
			b = b[1:]
		default:
			if !equal(&a[0], &b[0]) {
				visit(&a[0])
				visit(&b[0])
			}
			a, b = a[1:], b[1:]
		}
	}
}

// SameOrEmpty reports whether two slices are the same memory, or both empty.
func SameOrEmpty[T any](a, b []T) bool { return len(a)+len(b) == 0 || SameSlice(a, b) }

// SameSlice reports whether two slices are the same memory.
func SameSlice[T any](a, b []T) bool {
	return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0]
}

// WithoutFunc is slices.DeleteFunc for a list that states share. It makes a copy if there is something to delete.
func WithoutFunc[T any](list []T, drop func(T) bool) []T {
	if !slices.ContainsFunc(list, drop) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), drop)
}

// Filter returns the items for which keep is true. The result is always a copy, and nil only if list is nil.
func Filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}

// Except returns the items of list that are not in others. The result is always a copy, and nil only if list is nil.
func Except[T comparable](list, others []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return slices.Contains(others, x) })
}

// Mapped returns a new list with the result of convert for each item.
func Mapped[T, U any](list []T, convert func(T) U) []U {
	out := make([]U, len(list))
	for i, x := range list {
		out[i] = convert(x)
	}
	return out
}
