package etcdjoin

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Format implements [fmt.Formatter]. It prints c like any struct, but hides the password.
//
// Package fmt calls no method of a value in an unexported field, or for the invalid verbs %p and %w.
// So in your own struct, keep a DialConfig in an exported field or behind a pointer.
func (c DialConfig) Format(f fmt.State, verb rune) {
	type DialConfig printedConfig // %#v prints this name
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), DialConfig(c.printed()))
}

// LogValue implements [slog.LogValuer]. It hides the password.
//
// [slog.JSONHandler] encodes a struct, slice or map that contains a DialConfig as JSON, which keeps the
// password. So log the DialConfig as an attribute of its own.
func (c DialConfig) LogValue() slog.Value { return slog.AnyValue(c.printed()) }

// printedConfig is a DialConfig without its secrets and methods.
type printedConfig DialConfig

const hidden = "xxxxx"

// printed also hides the secrets in a wrong field, because a program may log its config before Dial rejects it.
func (c DialConfig) printed() printedConfig {
	if c.Password != "" {
		c.Password = hidden
	}
	if user, _, hasPassword := strings.Cut(c.Username, ":"); hasPassword {
		c.Username = user + ":" + hidden
	}
	if shown := c.shownEndpoints(); shown != strings.Join(c.Endpoints, ",") {
		c.Endpoints = strings.Split(shown, ",")
	}
	for _, files := range []*TLSFiles{&c.ClientTLS, &c.PeerTLS} {
		for _, path := range []*string{&files.CertFile, &files.KeyFile, &files.TrustedCAFile} {
			if reason.LooksLikeKey(*path) {
				*path = hidden
			}
		}
	}
	return printedConfig(c)
}
