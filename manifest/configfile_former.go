package manifest

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
	"github.com/etcdjoin/etcdjoin/version"
)

// A faultyFormerKey is a key that the newest etcd ignores, with a value that is invalid for the releases
// that read it. An example is "log-output: default" from etcd 3.3: 3.4 needs a list, and 3.5 ignores the key.
// A config file does not show its release, so Read only reports the fault.
type faultyFormerKey struct {
	fileSetting
	err *SourceError
}

// addKey records a known key with the value n, or its fault. err is the result of decoding n into f.
func (d *yamlDoc) addKey(f fileSetting, n *yaml.Node, err error) {
	isFormer := f.rows != nil && !f.row().KeyIn.Has(newest)
	if !isFormer || yamltext.TypeOf(n) == yamltext.Null {
		d.fail(err)
		d.settings = append(d.settings, f)
		return
	}
	if err == nil {
		err = f.checkNumberOrChoice()
	}
	if err == nil {
		d.settings = append(d.settings, f)
		return
	}
	f.value = yamltext.Scalar(n) // as it is written, for the list of changes
	key := faultyFormerKey{f, asSource(err)}
	d.formerKeys = append(d.formerKeys, key)
	d.notes = append(d.notes, Unplaced{f.line, f.name, key.explain()})
}

// checkNumberOrChoice refuses a number that is out of range, and a value that is missing from a setting's choices.
func (f fileSetting) checkNumberOrChoice() error {
	isRestricted := f.row().Kind.IsNumber() || setting.Choices[f.canonical()] != nil
	if _, err := f.parse(); err != nil && isRestricted && f.value != "" {
		return f.fault("%s %v", f.label, err)
	}
	return nil
}

func (k faultyFormerKey) isReadBy(v version.Version) bool { return k.row().KeyIn.Has(v) }

// rule returns the broken rule without its consequence, which depends on the release.
func (k faultyFormerKey) rule() string { return strings.TrimSuffix(k.err.Rule, etcdExits) }

// explain describes the fault for an unknown release.
func (k faultyFormerKey) explain() string {
	return fmt.Sprintf("%s: correct or remove it. Older releases of etcd read this key (%s), and later releases ignore it", k.rule(), k.row().KeyIn)
}

// isReadAfter34 reports whether 3.5 or 3.6 reads the key. A host with an unknown release is likely to run one of them.
func (k faultyFormerKey) isReadAfter34() bool {
	return k.isReadBy(version.MustParse("3.5.0")) || k.isReadBy(version.MustParse("3.6.0"))
}

// dropFormerKeys removes the faulty keys that the target release ignores, and refuses the others.
func (m *migrator) dropFormerKeys() {
	for _, k := range m.formerKeys {
		if k.isReadBy(m.to) {
			m.fail(k.err)
		} else {
			m.drop(k.fileSetting, "etcd "+m.to.String()+" ignores this key, and its value is invalid: "+k.rule(), false)
		}
	}
}
