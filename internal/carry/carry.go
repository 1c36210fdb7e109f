// Package carry lets a public struct carry a value from one package of the library to another, without an exported
// name. A caller's wrapper around an interface hides all further methods of the wrapped value, but it passes on the
// structs that the interface returns.
package carry

// A Field holds the value. A struct embeds it under an unexported alias.
type Field[T any] struct{ value T }

func (f Field[T]) get() T       { return f.value }
func (f *Field[T]) set(value T) { f.value = value }

// A Carrier is a struct that embeds a Field.
type Carrier[T any] interface{ get() T }

// Get returns the value that the struct carries; zero if it has none.
func Get[T any](from Carrier[T]) T { return from.get() }

// Set stores the value in a struct that embeds a Field.
func Set[T any](in interface{ set(T) }, value T) { in.set(value) }
