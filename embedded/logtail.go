package embedded

import (
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// A logTail keeps the end of one server's log, in which the library finds the cause of an exit.
type logTail struct {
	mu   sync.Mutex
	text []byte
}

const tailSize = 16 << 10

func (t *logTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, line...)
	t.text = t.text[max(0, len(t.text)-tailSize):]
	return len(line), nil
}

func (t *logTail) core() zapcore.Core {
	format := zapcore.EncoderConfig{LevelKey: "level", MessageKey: "msg", EncodeLevel: zapcore.LowercaseLevelEncoder}
	return zapcore.NewCore(zapcore.NewJSONEncoder(format), zapcore.AddSync(t), zapcore.InfoLevel)
}

// exit describes the end of the server. cause is nil if only the log has it.
func (t *logTail) exit(cause error) *cluster.ExitError {
	if cause != nil {
		zap.New(t.core()).Error("etcd has failed", zap.Error(cause))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return &cluster.ExitError{Code: 1, Output: string(t.text), Ended: time.Now()}
}
