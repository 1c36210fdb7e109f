// Package lateversion lets tests delay the first cluster version of an embedded etcd. On a busy machine,
// the first leader can set that version four seconds after it has begun to serve.
package lateversion

import (
	"context"
	"io"
	"strings"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Hold keeps a founding server from setting the cluster version until release is called or ctx ends.
// It replaces the server's logger, and blocks the log entry that precedes the change.
func Hold(ctx context.Context, config *embed.Config) (release func()) {
	held, release := context.WithCancel(ctx)
	block := func(entry zapcore.Entry) error {
		if strings.HasPrefix(entry.Message, "setting up initial cluster version") {
			<-held.Done()
		}
		return nil
	}
	discard := zapcore.NewCore(zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(io.Discard), zap.InfoLevel)
	config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.New(discard, zap.Hooks(block)))
	return release
}
