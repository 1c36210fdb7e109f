package pace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFreezeDetectorReportsEachFreezeOnce(t *testing.T) {
	for name, resume := range map[string]func(*FreezeDetector){
		"caller resumes first": func(*FreezeDetector) {},
		"timer resumes first":  (*FreezeDetector).beat,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := NewFreezeDetector()
				defer d.Stop()
				time.Sleep(time.Minute)
				synctest.Wait()
				assert.Zero(t, d.Frozen())

				d.last = d.last.Add(-time.Minute)
				resume(d)
				assert.Equal(t, time.Minute-beat, d.Frozen())
				assert.Zero(t, d.Frozen())
			})
		})
	}
}
