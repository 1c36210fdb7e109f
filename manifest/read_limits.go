package manifest

import "bytes"

// maxWords limits the memory for a unit or an environment file, which is up to 2 KiB for each flag
// or variable.
const maxWords = 200_000

// checkWordCount refuses a unit or an environment file with too many words outside comment lines.
func checkWordCount(data []byte) error {
	count := 0
	for line := range bytes.FieldsFuncSeq(data, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line[0] == '#' {
			continue
		}
		for range bytes.FieldsSeq(line) {
			if count++; count > maxWords {
				return fault(0, "is too large: the limit is %d words", maxWords)
			}
		}
	}
	return nil
}

// checkInput refuses data that is not text, or is too large to parse. parseYAML has its own limit.
func checkInput(form Form, data []byte) error {
	if err := checkText(data); err != nil || form == StaticPod || form == ConfigFile {
		return err
	}
	return checkWordCount(data)
}
