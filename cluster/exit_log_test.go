package cluster

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
)

const routineLog = `{"level":"info","msg":"noise","error":"could not find default route"}` + "\n"

func TestExitErrorShowsOnlyTheCause(t *testing.T) {
	for want, exit := range map[string]ExitError{
		"descriptor limit": {Code: 1, Output: routineLog + `{"level":"fatal","msg":"file descriptor limit is too low"}`},
		"disk is full":     {Code: 1, Output: `{"level":"error","msg":"save","error":"disk is full"}` + "\r\n" + routineLog},
		"first cause":      {Code: 2, Output: "panic: first cause [recovered]\n\tpanic: noise\n"},
		"logged cause":     {Code: 2, Output: routineLog + `{"level":"panic","msg":"execute job failed","panic":"logged cause"}`},
		"cannot allocate":  {Code: 2, Output: routineLog + "fatal error: cannot allocate memory\nnoise"},
		"cannot listen":    {Code: 1, Output: "12:00 I | embed: noise\n12:00 C | etcdmain: cannot listen\n"},
		"out of memory":    {Code: 137, Output: strings.Repeat(routineLog, 200)[5:]},
		"SIGTERM":          {Code: 143, Output: routineLog},
		"SIGKILL":          {Code: 137, Output: `{"level":"warn","msg":"noise","error":"missing term information"}`},
		"OOMKilled":        {Code: 137, Output: "12:00 E | rafthttp: noise\nOOMKilled"},
		"the end":          {Code: 2, Output: "panic: " + strings.Repeat("ä", 9000) + "the end"},
	} {
		assert.Contains(t, exit.Error(), want)
		assert.NotContains(t, exit.Error(), "noise")
		assert.Less(t, utf8.RuneCountInString(exit.Error()), 450)
	}
}

func FuzzExitCauseIsShort(f *testing.F) {
	f.Add(routineLog + "panic: cause")
	f.Fuzz(func(t *testing.T, output string) {
		assert.LessOrEqual(t, utf8.RuneCountInString(shortenCause(exitCause(output))), 300)
	})
}
