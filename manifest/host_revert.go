package manifest

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// The following code lets a Restart put back the files with which its voter has served. It never copies or restores data, and accepts
// only the directories of the failed start. So the voter keeps every write that the new server has acknowledged.

// previousFiles implements [hostfile.Previous].
type previousFiles struct {
	host     *hostFile
	start    member.StartSpec
	files    service
	settings hostSettings
	unusable error // the reason why no return is possible; nil if there is none
	// reserve keeps the files open. Their disk space then outlasts their replacement, and is freed for the write of the return.
	reserve []*os.File
}

// Remember implements [hostfile.File].
func (h *hostFile) Remember(ctx context.Context, start hostfile.StartSpec, seals bool) hostfile.Previous {
	if h.rendered == nil { // the operator has edited these files before the call
		return nil
	}
	p := &previousFiles{host: h, start: member.StartSpec(start)}
	p.unusable = p.read(ctx, seals)
	for _, f := range p.files {
		if open, err := atomicfile.Open(f.path); err == nil { // otherwise the return needs free space
			p.reserve = append(p.reserve, open)
		}
	}
	return p
}

// Close implements [hostfile.Previous].
func (p *previousFiles) Close() {
	for _, f := range p.reserve {
		_ = f.Close() // it may be closed already
	}
}

// read fills in the files and their settings.
func (p *previousFiles) read(ctx context.Context, seals bool) (err error) {
	h := p.host
	unit, isUnit := h.rendered.(renderedUnit)
	switch {
	case !h.rendered.writtenByHooks():
		return errors.New("another tool has written the previous ones")
	case isUnit && hostPath(environmentFileOf(unit.unitFile)) != hostPath(h.path):
		return errors.New("the previous ones are in another environment file")
	case exists(restartName(h.path)):
		return errors.New("an interrupted call had already replaced the files of the old server")
	}
	if p.settings, err = h.currentSettings(); err != nil {
		return fmt.Errorf("the previous ones were unreadable: %w", err)
	}
	if supervised, found := h.settingsOf(ctx, p.start); found {
		p.settings.spec.Unit.Program = supervised.spec.Unit.Program
	}
	if p.files, err = h.currentMainFile(p.settings, seals); err != nil {
		return err
	}
	if isUnit {
		text, err := location{SystemdUnit, unit.unitFile}.bytes()
		if err != nil {
			return err
		}
		if _, err := (editedUnit{unit.unitFile}).load(); err != nil && forceInText.Match(text) {
			return errors.New("the previous unit may set force-new-cluster")
		}
		p.files = append(p.files, managedFile{unit.unitFile, text, unitMode})
	}
	return p.deleteForce()
}

var forceInText = regexp.MustCompile(`(?i)force[-_]new[-_]cluster`)

// currentMainFile returns the file with the settings now. If seals is true it is sealed, so that a return takes no seal back.
func (h *hostFile) currentMainFile(now hostSettings, seals bool) (service, error) {
	data, err := h.bytes()
	if err == nil && seals && !now.isSealed() {
		var sealed service
		if sealed, err = h.content.sealed(now.ownWithDefaults()); err != nil {
			return nil, fmt.Errorf("the previous ones cannot be sealed: %w", err)
		}
		data = sealed[0].data
	}
	return service{{h.path, data, renderedFile{location: h.location}.mode()}}, err
}

// deleteForce deletes force-new-cluster from the files and their settings, as a join does before a start.
func (p *previousFiles) deleteForce() error {
	if p.host.Audit() == nil {
		return nil
	}
	unforced, err := p.host.content.unforced()
	if err != nil {
		return fmt.Errorf("the previous ones set force-new-cluster, which cannot be deleted: %w", err)
	}
	for i, previous := range p.files {
		if at := slices.IndexFunc(unforced, func(f managedFile) bool { return hostPath(f.path) == hostPath(previous.path) }); at >= 0 {
			p.files[i].data = unforced[at].data
		}
	}
	p.settings.spec.Settings = maps.Clone(p.settings.spec.Settings)
	delete(p.settings.spec.Settings, forceSetting)
	return nil
}

// InPlace implements [hostfile.Previous].
func (p *previousFiles) InPlace() bool {
	return !slices.ContainsFunc(p.host.atCurrentPath(p.files), isOutdated)
}

func isOutdated(f managedFile) bool {
	upToDate, _ := f.upToDate() // an unreadable file differs
	return !upToDate
}

// Compare implements [hostfile.Previous].
func (p *previousFiles) Compare(ctx context.Context) (*hostfile.Return, error) {
	if p.unusable != nil || p.InPlace() {
		return nil, p.unusable
	}
	h, before := p.host, p.settings
	failed, err := h.currentSettings()
	switch {
	case err != nil:
		return nil, fmt.Errorf("the new ones are unreadable: %w", err)
	case !h.isUntried() && !h.rendered.reproduces(failed.own()):
		return nil, fmt.Errorf("another program has changed %s", h.path)
	case before.spec.dataDir() != failed.spec.dataDir() || before.dataDir() != failed.dataDir():
		return nil, errors.New("the previous ones have another data or WAL directory, which can lack the writes of the new server")
	case !peerurl.SameSet(before.own().PeerURLs, p.start.PeerURLs):
		return nil, errors.New("the previous ones have another peer URL than the member list")
	}
	r := h.returnTo(ctx, before)
	r.Admitting = before.admitsMoreThan(failed)
	r.Settings = append(h.differences(before.spec, failed.spec), r.Admitting...)
	if slices.ContainsFunc(p.files[1:], isOutdated) {
		r.Settings = append(r.Settings, "the unit")
	}
	if r.Settings = unique(r.Settings); len(r.Settings) == 0 { // such as a pod's volumes
		r.Settings = []string{"the content of " + h.path}
	}
	return r, nil
}

// returnTo describes the server that starts with the settings before.
func (h *hostFile) returnTo(ctx context.Context, before hostSettings) *hostfile.Return {
	r := &hostfile.Return{MetricsURL: localURL(before.spec.MetricsURLs)}
	r.Release, r.OtherProgram = h.rendered.otherRelease(ctx, before)
	return r
}

// unchangedFiles implements [hostfile.Previous] for files that the Start hook has failed to replace.
// The voter keeps them as at a boot, so its start writes nothing.
type unchangedFiles struct {
	host     *hostFile
	settings hostSettings
}

func (unchangedFiles) InPlace() bool { return true }
func (unchangedFiles) Close()        {}

func (u unchangedFiles) Compare(ctx context.Context) (*hostfile.Return, error) {
	return u.host.returnTo(ctx, u.settings), nil
}

// unchangedSettings returns the voter's settings, and whether the call is a return to files that are unchanged.
func (h *hostFile) unchangedSettings(c hookCall) (_ hostSettings, returns bool) {
	u, returns := c.Previous.(unchangedFiles)
	return u.settings, returns && u.host.location == h.location
}

// replaceOrKeep is writeAndRun for a voter that has its data. If the write fails and has changed no file, as on a full
// disk, it starts an existing unit or pod without the edit. The files of a Spec have other settings, so a Restart decides.
func (h *hostFile) replaceOrKeep(ctx context.Context, c hookCall) error {
	outdated := func() int { return len(filter(h.atCurrentPath(c.files), isOutdated)) }
	before, wasPending := outdated(), exists(restartName(h.path))
	err := h.writeAndRun(ctx, c)
	if err == nil || before == 0 || outdated() != before {
		return err
	}
	if !wasPending { // otherwise the next join would restart etcd
		_ = os.Remove(restartName(h.path)) // the write may have failed before that marker
	}
	now, namesData := h.settingsOf(ctx, c.start)
	if !namesData { // a program can read the data with its own Config.DataDir
		now, _ = h.currentSettings()
		namesData = now.known() && now.dataDir() == h.data
	}
	switch {
	case !namesData:
	case h.rendered != nil:
		hostfile.ReportUnwritten(ctx, unchangedFiles{h, now})
	default:
		hostfile.Warnf(ctx, "etcd is started without the edit of its files, because the quorum may need this voter: %w", err)
		c.files = nil
		return h.startKept(ctx, c, now)
	}
	return err
}

// filesFor returns the files of a start: the previous ones in a return, otherwise those of the content.
func (h *hostFile) filesFor(ctx context.Context, c hookCall) (service, error) {
	if p, returns := c.Previous.(*previousFiles); returns && p.host.location == h.location {
		return slices.Clone(p.files), nil
	}
	return h.content.filesFor(ctx, c)
}

// admitsMoreThan returns the names of the settings with which h admits clients that next keeps out.
func (h hostSettings) admitsMoreThan(next hostSettings) []string {
	values := func(s hostSettings, name string) []string { return setting.SplitList(s.spec.get(name)) }
	listeners := filter([]string{listenClient, "listen-client-http-urls", listenPeer, "listen-metrics-urls"}, func(name string) bool {
		return slices.ContainsFunc(openport.OnNetwork(values(h, name)), func(url string) bool { return !coversListener(values(next, name), url) })
	})
	authorities := filter([]string{"trusted-ca-file", "peer-trusted-ca-file"}, func(name string) bool {
		changed := next.spec.get(name) != "" && next.spec.get(name) != h.spec.get(name)
		return changed && !isPartOf(h.certificatesIn(name), next.certificatesIn(name))
	})
	restrictions := filter(admissionSettings, func(name string) bool {
		return next.spec.get(name) != "" && !isPartOf(values(h, name), values(next, name))
	})
	return slices.Concat(listeners, authorities, restrictions)
}

// isPartOf reports whether all has each of the values. It is false without values, because an unset restriction admits any client.
func isPartOf(values, all []string) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(value string) bool { return !slices.Contains(all, value) })
}

// coversListener reports whether one of the listen URLs accepts the connections of listener.
func coversListener(urls []string, listener string) bool {
	want := address.TCP(listener)
	return slices.ContainsFunc(urls, func(url string) bool {
		u := address.TCP(url)
		return u.Scheme == want.Scheme && u.Port() == want.Port() && (address.IsWildcard(u) || address.SameHost(u, want))
	})
}

// certificatesIn returns the PEM blocks in the file that a setting names; nil if it is unset or unreadable.
func (h hostSettings) certificatesIn(name string) (all []string) {
	path, _ := h.onHost(h.spec.get(name))
	file, _ := atomicfile.Read(path, textfile.MaxSize) // an unreadable file has no block
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, string(block.Bytes))
	}
	return all
}
