package hostfile

import (
	"context"
	"reflect"

	"github.com/etcdjoin/etcdjoin/cluster"
)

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

type mayAddHook = func(context.Context, cluster.Member) error

// A checkReport receives the file whose unwrapped check is the MayAdd hook.
type checkReport struct {
	mayAdd uintptr // the address of that hook's code
	file   FileRef
}

// WithCheckReport returns a context for one call of mayAdd. isCheckOf then reports whether that hook has run the
// check of file, and no code of the program. The operation need not repeat such a check.
func WithCheckReport(ctx context.Context, mayAdd mayAddHook) (_ context.Context, isCheckOf func(file File) bool) {
	report := &checkReport{mayAdd: reflect.ValueOf(mayAdd).Pointer()}
	return With(ctx, func(c *CheckCall) { c.report = report }), func(file File) bool { return file != nil && report.file.Or(nil) == file }
}

// ReportCheck records that file runs its check, whose ready-made MayAdd hook is own.
// It does nothing unless ctx comes from [WithCheckReport].
func ReportCheck(ctx context.Context, file File, own mayAddHook) {
	if report := Of[CheckCall](ctx).report; report != nil && report.mayAdd == reflect.ValueOf(own).Pointer() {
		report.file.Put(file)
	}
}
