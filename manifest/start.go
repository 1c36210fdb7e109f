package manifest

import (
	"bytes"
	"cmp"
	"context"

	"github.com/etcdjoin/etcdjoin/member"
)

// A renderedFile is a file that the start hook renders from a Spec.
type renderedFile struct {
	location
	spec     Spec
	unitFile string // the unit that is rendered with an environment file; "" if there is none
}

// renderedAt returns the host file that is rendered from s.
func (s Spec) renderedAt(form Form, path string, run func(context.Context, bool) error) *hostFile {
	at := location{form, path}
	return &hostFile{location: at, content: renderedFile{location: at, spec: s}, run: run}
}

func (r renderedFile) filesFor(ctx context.Context, start member.StartSpec) (service, error) {
	data, err := r.spec.fileFor(ctx, r.form, r.path, start)
	files := service{{r.path, data, fileMode}}
	if err != nil || r.unitFile == "" {
		return files, err
	}
	unit, err := r.spec.UnitFile()
	return append(files, managedFile{r.unitFile, unit, unitMode}), err
}

func (r renderedFile) preview(ctx context.Context, files service) (hostSettings, error) {
	settings, err := r.location.preview(ctx, files)
	if err != nil { // Render accepts more than Read, such as a program with another name
		warnf(ctx, "cannot check the TLS files and volumes: %v", err)
		return hostSettings{}, nil
	}
	if r.unitFile != "" {
		return withDropIns(ctx, r.unitFile, files, settings)
	}
	return settings, nil
}

// sealed returns the bytes that the next start renders, so that this start causes no restart. If
// the file differs from the Spec, it is edited instead: sealing must not apply other settings.
func (r renderedFile) sealed(own InitialMember) (service, error) {
	old, _ := r.bytes() // location.sealed reports this error
	file := readMemberFile(r.form, r.path)
	s := r.spec.withToken(file.token)
	start := member.StartSpec{Name: own.Name, PeerURLs: own.PeerURLs, MemberID: file.memberID, InitialCluster: file.initialCluster}
	s.founds = file.state == "new"
	if same, err := s.renderFor(r.form, start); err != nil || !bytes.Equal(same, old) {
		return r.location.sealed(own)
	}
	s.founds, start.InitialCluster = false, onlySelf(start)
	data, err := s.renderFor(r.form, start)
	return service{{r.current(), data, keepMode}}, err
}

// fileFor renders the file that replaces the one at path. A member with data keeps its initial
// cluster: etcd ignores that setting, so later membership changes should not cause a restart.
func (s Spec) fileFor(ctx context.Context, form Form, path string, start member.StartSpec) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if token := foundingToken(ctx); token != nil {
		s = s.withToken(*token)
		s.founds = true
	}
	old, _ := location{form, path}.load() // a missing or unreadable file is replaced
	s, start = s.keepingToken(old.memberFile(), start)
	hasData := holdsMember(ctx, s.dataDirIn(form), start.MemberID)
	start.InitialCluster = cmp.Or(old.initialClusterFor(ctx, start, hasData), only(hasData, onlySelf(start)))
	data, err := s.renderFor(form, start)
	return data, cmp.Or(err, s.refuseSecondFounding(form, path))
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
