package main

import (
	"testing"
	"time"

	"go.uber.org/goleak"
)

// TestMain has a file of its own, because users copy main_test.go and do not need this check.
func TestMain(m *testing.M) { goleak.VerifyTestMain(leakWaiter{m}) }

// leakWaiter delays the leak check, because connections between embedded servers remain for five
// seconds after etcd has stopped.
type leakWaiter struct{ *testing.M }

func (w leakWaiter) Run() int {
	code := w.M.Run()
	for end := time.Now().Add(time.Minute); goleak.Find() != nil && time.Now().Before(end); {
	}
	return code
}
