package hostfile

import "reflect"

// Hooks identifies the parts of a config through which a program can correct the host between a check and the start.
// Two values are equal if both configs have the same functions and the same data directory.
type Hooks struct {
	start, stop uintptr // the addresses of their code; a wrapper is another function
	dataDir     DataDir
}

// HooksOf returns the Hooks of a config. start and stop must have a function type.
func HooksOf(start, stop any, dataDir DataDir) Hooks {
	return Hooks{reflect.ValueOf(start).Pointer(), reflect.ValueOf(stop).Pointer(), dataDir}
}
