package manifest

import (
	"bytes"
	"cmp"
	"strings"
)

// maxWords limits the memory for a unit or an environment file, which is up to 2 KiB for each flag
// or variable.
const maxWords = 200_000

// countWords returns the number of words outside comment lines.
func countWords(data []byte) (count int) {
	for line := range bytes.FieldsFuncSeq(data, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line[0] == '#' {
			continue
		}
		for range bytes.FieldsSeq(line) {
			count++
		}
	}
	return count
}

// A textSize is the total size of several texts, which together have the limits of one file.
type textSize struct{ bytes, words int }

func (s *textSize) addFile(data []byte) {
	s.bytes += len(data)
	s.words += countWords(data)
}

// addArguments counts a value that becomes a list of arguments, in which # is an ordinary character.
func (s *textSize) addArguments(value string) {
	s.bytes += len(value)
	for range strings.FieldsSeq(value) {
		s.words++
	}
}

// check returns an error that begins with problem if a limit is exceeded.
func (s *textSize) check(problem string) error {
	switch {
	case s.bytes > maxFileSize:
		return fault(0, "%s: the limit is %d MiB", problem, maxFileSize>>20)
	case s.words > maxWords:
		return fault(0, "%s: the limit is %d words", problem, maxWords)
	}
	return nil
}

// checkSize refuses a unit whose files or expanded values have exceeded a limit.
func (u *unitScan) checkSize() error {
	return cmp.Or(
		u.loaded.check("is too large together with the other files of the unit"),
		u.expanded.check("is too large after its variables and specifiers are expanded"))
}

// withinLimits reports whether the scan may read or expand more text. Otherwise the scan has failed.
func (u *unitScan) withinLimits() bool {
	err := u.checkSize()
	u.fail(err)
	return err == nil
}

// checkInput refuses data that is not text, or is too large to parse. parseYAML has its own limit.
func checkInput(form Form, data []byte) error {
	if err := checkText(data); err != nil || form == StaticPod || form == ConfigFile {
		return err
	}
	var size textSize
	size.addFile(data)
	return size.check("is too large")
}
