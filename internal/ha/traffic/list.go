package traffic

// ListOf returns a list for a field of Client, or nil if there are no items. These fields are pointers because programs
// written for 0.5.0 may compare clients with ==.
func ListOf[T any](items []T) *[]T {
	if len(items) == 0 {
		return nil
	}
	return &items
}

// Items returns the items of a list, which may be nil.
func Items[T any](list *[]T) []T {
	if list == nil {
		return nil
	}
	return *list
}
