package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A rendering is the content that a Spec produces: a [renderedFile], a [renderedPod] or a [renderedUnit].
type rendering interface {
	fileContent
	mainFile() location
	withSpec(Spec) rendering
	// reproduces reports whether the Spec renders the current main file.
	reproduces(own InitialMember) bool
	// writtenByHooks reports whether the current files come from a Start hook, possibly with another Spec.
	writtenByHooks() bool
	// displacedFiles returns the files that a start overwrites or hides.
	displacedFiles() []displacedFile
	// supervised returns the settings from which the supervisor may start etcd now. Those of an unreadable file are zero.
	supervised() []hostSettings
	// otherRelease returns the release of the settings now, if they name another image or program than the Spec.
	otherRelease(ctx context.Context, now hostSettings) (_ version.Version, differs bool)
	// changedUnit returns the path of a unit that differs from the rendered one; "" if there is none.
	changedUnit() string
}

// A displacedFile is a file that a start overwrites, or that the supervisor ignores after that start.
type displacedFile struct {
	path        string
	load        func() (hostSettings, error)
	fix         string // the hint that keeps the file in use
	foreign     bool   // no Start hook has written it
	overwritten bool
	options     func() []string // returns the options of a unit that the rendered one would lack; nil for other files
	mayBeShared bool            // two units can read the same environment file
}

// A renderedFile is a single file that the start hook renders from a Spec.
type renderedFile struct {
	location
	spec      Spec
	mayLackID bool // a patch can remove the member ID
}

func (s Spec) renderedConfig(path string) renderedFile {
	return renderedFile{location: location{ConfigFile, path}, spec: s}
}

func (r renderedFile) mainFile() location         { return r.location }
func (r renderedFile) withSpec(s Spec) rendering  { return s.renderedConfig(r.path) }
func (r renderedFile) supervised() []hostSettings { return settingsFrom(r.load) }
func (renderedFile) changedUnit() string          { return "" }

func (renderedFile) otherRelease(context.Context, hostSettings) (_ version.Version, differs bool) {
	return version.Version{}, false // a config file names no program, so the caller's release starts
}

func settingsFrom(loaders ...func() (hostSettings, error)) (all []hostSettings) {
	for _, load := range loaders {
		now, _ := load() // an unreadable file names no data
		all = append(all, now)
	}
	return all
}

// load returns the settings in the file, with the view of its unit.
func (r renderedFile) load() (hostSettings, error) {
	settings, err := r.location.load()
	settings.spec.view = r.spec.view
	return settings, err
}

func (r renderedFile) writtenByHooks() bool {
	data, _ := r.bytes() // an unreadable file names no member
	return memberIDIn(data) != 0 || r.mayLackID && data != nil
}

// lacksMemberID reports whether path has content that no Start hook has written.
func (r renderedFile) lacksMemberID(path string) bool {
	data, _ := location{r.form, path}.bytes() // a file that cannot be read cannot be replaced either
	_, refused := atomicfile.Stat(r.path)     // a link has its own error
	return len(data) > 0 && memberIDIn(data) == 0 && refused == nil
}

const otherName = "use a path with another file name"

func (r renderedFile) displacedFiles() []displacedFile {
	return []displacedFile{{path: r.path, load: r.load, fix: otherName, foreign: !r.writtenByHooks() && r.lacksMemberID(r.path), overwritten: true}}
}

// mode returns the mode to write. A config file that its group may read keeps that mode and group, because etcd may
// run as another user. The kubelet and systemd read their files themselves.
func (r renderedFile) mode() fs.FileMode {
	const groupMayRead = 0o640
	if old, err := atomicfile.Stat(r.path); r.form == ConfigFile && err == nil && old != nil && old.Mode().Perm() == groupMayRead {
		return keepMode
	}
	return fileMode
}

func (r renderedFile) preview(files service) (hostSettings, error) {
	settings, err := r.location.preview(files)
	if err != nil { // Render accepts more than Read, such as a program with another name
		return hostSettings{doubts: fmt.Errorf("cannot check the TLS files and volumes: %w", err)}, nil
	}
	return settings, nil
}

// sealed returns the file with own as the only initial member. If the Spec reproduces the current file, the result
// is rendered, so that the next start finds the same bytes and causes no restart. Otherwise the file is edited,
// because sealing must not apply other settings.
func (r renderedFile) sealed(own InitialMember) (service, error) {
	if !r.reproduces(own) {
		return r.location.sealed(own)
	}
	s, start := r.lastStart(own)
	s.founds = false
	start.InitialCluster = onlySelf(start)
	data, err := s.renderFor(r.form, start)
	if after, _ := r.parse(data); err == nil && !after.isSealed() {
		err = errors.New("OverrideIdentity replaces its initial-cluster")
	}
	return service{{r.current(), data, keepMode}}, err
}

// lastStart returns the Spec with the token and the state of the current file, and the start that the file describes.
func (r renderedFile) lastStart(own InitialMember) (Spec, member.StartSpec) {
	file := readMemberFile(r.form, r.path)
	s := r.spec.withToken(file.token)
	s.founds = file.state == "new"
	return s, member.StartSpec{Name: own.Name, PeerURLs: own.PeerURLs, MemberID: file.memberID, InitialCluster: file.initialCluster}
}

func (r renderedFile) reproduces(own InitialMember) bool {
	old, _ := r.bytes() // an unreadable file differs
	s, start := r.lastStart(own)
	rendered, err := s.renderFor(r.form, start)
	return err == nil && bytes.Equal(rendered, old)
}

// filesFor renders the file that replaces the current one. A member with data keeps its initial
// cluster: etcd ignores that setting, so later membership changes should not cause a restart.
func (r renderedFile) filesFor(ctx context.Context, c hookCall) (service, error) {
	s, start := r.spec, c.start
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if token := c.FoundingToken; token != nil {
		s = s.withToken(*token)
		s.founds = true
	}
	old, _ := r.load() // a missing or unreadable file is replaced
	if !r.writtenByHooks() {
		old.spec.InitialCluster = "" // another tool's file changes anyway, so the seal costs no restart
	}
	s, start = s.keepingToken(old.memberFile(), start)
	// If the unit hides the data, a member that restarts is assumed to have it.
	assumesData := s.hiddenData() != nil && resumes(start)
	hasData := assumesData || holdsDataOf(ctx, s.dataDirIn(r.form), start.MemberID)
	initialCluster := old.initialClusterFor(ctx, start, hasData)
	if initialCluster == "" && hasData {
		initialCluster = onlySelf(start)
	}
	start.InitialCluster = initialCluster
	data, err := s.renderFor(r.form, start)
	if err != nil {
		return nil, err
	}
	return service{{r.path, data, r.mode()}}, s.refuseSecondFounding(r.form, r.path)
}

// renderFor renders the file that starts etcd as this member. The file includes the member ID.
func (s Spec) renderFor(form Form, start member.StartSpec) ([]byte, error) {
	s, err := s.For(start)
	if err != nil {
		return nil, err
	}
	if form == StaticPod {
		s.Pod = s.Pod.annotated(memberKey, start.MemberID.String())
		return s.Render(form)
	}
	data, err := s.Render(form)
	return append([]byte("# "+memberKey+": "+start.MemberID.String()+"\n"), data...), err
}

// dataDir returns the data directory, with defaults applied.
func (s Spec) dataDir() DataDir {
	s = s.withDefaults()
	return DataDir{Dir: s.DataDir, WALDir: s.WALDir}
}
