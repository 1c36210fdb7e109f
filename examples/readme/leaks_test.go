package main

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
)

// TestMain has a file of its own, because users copy main_test.go and do not need this check.
func TestMain(m *testing.M) { goleak.VerifyTestMain(fixture.Tests(m)) }
