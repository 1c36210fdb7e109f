package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func (*hostFile) checkSettings(_ context.Context, c hookCall) error {
	if c.faulty != nil && c.occasion == atStart && c.start.Restart && !forcesNewCluster(c.faulty) {
		return finding.Doubtf("etcd is restarted although its settings are faulty: %w", c.faulty)
	}
	return c.faulty
}

func (*hostFile) checkQuota(_ context.Context, c hookCall) error {
	var faults Faults
	if c.next.known() {
		resolved{values: c.next.spec.Settings}.checkQuota(c.DBSize, &faults)
	}
	return faults.err()
}

// checkDefaultQuota finds that the new member would raise NOSPACE before any voter, only because its quota is unset or 0.
func (*hostFile) checkDefaultQuota(ctx context.Context, c hookCall) error {
	const name = "quota-backend-bytes"
	isUnset := c.next.known() && cmp.Or(c.next.spec.get(name), "0") == "0" && !c.next.view().isVariable(name)
	if !isUnset || c.Quotas == nil {
		return nil
	}
	quotas := c.Quotas(ctx)
	atMostDefault := func(quota int64) bool { return quota > 0 && quota <= decide.DefaultQuota } // a negative quota is unlimited
	if len(quotas) == 0 || slices.ContainsFunc(quotas, atMostDefault) {
		return nil
	}
	return reason.Advise(errors.New("the voters have a larger quota than etcd's default, so this member would block all writes at 2 GiB"),
		"set "+name+" to "+strconv.FormatInt(quotas[0], 10))
}

func (*hostFile) checkMounts(_ context.Context, c hookCall) error {
	if !c.next.known() {
		return nil
	}
	return c.next.view().checkMounts()
}

func (h *hostFile) checkWritable(_ context.Context, c hookCall) error {
	files := slices.Clone(c.files)
	files[0].path = cmp.Or(h.content.missingDir(), h.current())
	return files.checkWritable()
}

// A mismatch is a finding that etcd may run with other settings than the hooks read or write.

// warnBefore returns a stop hook that warns of the mismatches and then calls stop.
func warnBefore(mismatches func() []error, stop func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		hookCall{}.weigh(ctx, warns, finding.All(mismatches()...))
		return stop(ctx)
	}
}

// unknownDataDir is a data directory whose path only the supervisor knows. A guessed path would be
// empty, and a join would report lost data.
type unknownDataDir struct{}

func (unknownDataDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	return cluster.DataInfo{Kind: cluster.DataUnknown}, ctx.Err()
}

func (unknownDataDir) Archive(context.Context) error {
	return errors.New("the path of etcd's data is unknown, because only its supervisor can look it up")
}

// configFileMismatches returns the keys of a config file on which release v may exit, or that need another name.
// v is zero if it is unknown.
func configFileMismatches(path string, v version.Version) (all []error) {
	data, _ := systemd.ReadFile(os.DirFS("/"), hostPath(path))
	file, err := scan(ConfigFile, data)
	if err != nil { // the hooks report an unreadable or faulty file
		return nil
	}
	for _, k := range file.formerKeys {
		switch {
		case v.IsZero() && k.isReadAfter34():
			all = append(all, inFile(k.fault("%s", k.explain()), path))
		case v.IsZero():
			all = append(all, finding.As(finding.Repairable, inFile(k.fault("%s", k.explain()), path)))
		case k.isReadBy(v):
			all = append(all, inFile(k.err, path))
		}
	}
	return slices.Concat(all, misspeltMismatches(file, path, v), releaseMismatches(file.settings, path, v))
}

// misspeltMismatches returns the keys that every release ignores, if release v has another key for their setting.
// They only warn, because the running server ignores them too.
func misspeltMismatches(file *source, path string, v version.Version) (all []error) {
	if !inTables(v) {
		v = newest
	}
	gates, _ := gatesOf(file.settings) // the hooks report a faulty file
	inEffect := filter(slices.Concat(file.settings, gates), func(f fileSetting) bool { return f.rows != nil })
	for _, f := range file.misspelt {
		if current, renamed := nameToUse(f, inEffect, v); renamed {
			err := f.fault("etcd ignores the unknown %s", f.label)
			all = append(all, finding.Doubt(reason.Advise(inFile(err, path), renameHint(f, current))))
		}
	}
	return all
}

// releaseMismatches returns the settings of a file on which the installed release v exits, or that it misreads.
func releaseMismatches(settings []fileSetting, path string, v version.Version) (all []error) {
	for _, f := range settings {
		if what := f.unsupportedBy(v); what != "" && inTables(v) {
			err := f.fault("%s: the installed etcd %s does not support %s and exits", f.label, v, what).wrapping(ErrUnsupported)
			hint := "remove or correct that setting"
			if current, renamed := nameToUse(f, settings, v); renamed {
				hint = renameHint(f, current)
			}
			hint += "; if your build of etcd accepts it, stop etcd before a replacement in place, or stop it and call Join instead of a restart"
			all = append(all, finding.As(finding.Repairable, reason.Advise(inFile(err, path), hint)))
		}
	}
	return slices.Concat(all, renamedMismatches(settings, path, v), paddedListMismatches(settings, path, v))
}

// renamedMismatches returns the variables and keys that release v ignores, because it has another name for their setting.
func renamedMismatches(settings []fileSetting, path string, v version.Version) (all []error) {
	for _, f := range settings {
		current, renamed := nameToUse(f, settings, v)
		if !renamed || !inTables(v) || f.none || f.unsupportedBy(v) != "" {
			continue
		}
		err := f.fault("the installed etcd %s ignores %s", v, f.label)
		all = append(all, finding.Doubt(reason.Advise(inFile(err, path), renameHint(f, current))))
	}
	return all
}

// nameToUse returns the name that release v has for the setting f. renamed is false if v has none,
// or if one of the settings, which may include f, already has a name that v accepts for it.
func nameToUse(f fileSetting, settings []fileSetting, v version.Version) (current setting.Spelling, renamed bool) {
	spell := setting.Spell
	if f.isKey() {
		spell = setting.SpellInFile
	}
	current, exists := spell(f.canonical(), v)
	hasEffect := func(other fileSetting) bool { return other.canonical() == f.canonical() && other.knownTo(v) }
	return current, exists && !slices.ContainsFunc(settings, hasEffect)
}

// renameHint returns the advice to give f the spelling current. It omits a value that stays, because f has
// only the normalised one, and a config file needs another syntax for a duration.
func renameHint(f fileSetting, current setting.Spelling) string {
	if current.Gate != "" {
		return "replace it with " + written(f, current, f.value) + ", and list all feature gates in that one setting, separated by commas"
	}
	if block, name := cutBlock(current.Key); f.isKey() && block != "" { // etcd ignores a key with a dot
		return "replace it with the key " + name + " inside " + block
	}
	return "rename it to " + strings.TrimRight(written(f, current, ""), ":= ")
}

// paddedListMismatches returns the lists of a file that release v misreads because of a space. v is zero if it is unknown.
func paddedListMismatches(settings []fileSetting, path string, v version.Version) (all []error) {
	for _, f := range filter(settings, func(f fileSetting) bool { return f.isPadded(v) }) {
		result, kind := "rejects the certificates with that name", finding.Doubtful
		if f.canonical() == "cipher-suites" {
			result, kind = "exits", finding.InSettings
		}
		err := f.fault("%s has a space beside a comma, which etcd takes for a part of the entry, so it %s", f.label, result)
		all = append(all, finding.As(kind, reason.Advise(inFile(err, path), "remove that space")))
	}
	return all
}

// checkRunsWithTLS finds TLS settings with which etcd exits. It needs the settings from all files of the host.
// Edit and Validate see only a part, so they lack these rules.
func (h *hostFile) checkRunsWithTLS(_ context.Context, c hookCall) error {
	found := finding.All(c.next.checkCipherSuites(), c.next.checkPeerCertificateIsSet())
	if found == nil || !h.supervisor.launch(c.next).hasAllSettings {
		return nil
	}
	return found
}

// http2Suites holds the cipher suites of which Go's HTTP/2 server requires one.
var http2Suites = []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}

// checkCipherSuites returns an error if a client port serves HTTP with TLS, and cipher-suites lacks the http2Suites.
// With listen-client-http-urls, the other client ports serve only gRPC, which accepts any suite.
func (h hostSettings) checkCipherSuites() error {
	s, suites := h.ports(), setting.SplitList(h.spec.get("cipher-suites"))
	listeners := s.ListenClientHTTP
	if len(listeners) == 0 {
		listeners = s.ListenClient
	}
	suitsHTTP2 := func(suite string) bool { return slices.Contains(http2Suites, suite) }
	if len(suites) == 0 || slices.ContainsFunc(suites, suitsHTTP2) || len(openport.Secure(listeners)) == 0 {
		return nil
	}
	return reason.Advise(errors.New("etcd would exit, because cipher-suites lacks the suite that HTTP/2 requires"), "add "+strings.Join(http2Suites, " or "))
}

// checkPeerCertificateIsSet returns an error if a peer listener has https, and no setting provides its certificate.
func (h hostSettings) checkPeerCertificateIsSet() error {
	listeners, files := openport.Secure(h.spec.ListenPeerURLs), h.spec.PeerTLS
	if len(listeners) == 0 || files.Auto || files.CertFile != "" && files.KeyFile != "" {
		return nil
	}
	return reason.Advise(fmt.Errorf("etcd would exit, because %s has %s, and its settings lack a peer certificate or its key", listenPeer, reason.Shown(listeners[0])),
		"set "+openport.Peer.Flags())
}

// The following code keeps a Spec from discarding the settings that another tool has written.

const adoptHint = "to keep and seal a unit or pod, use manifest.ExistingUnit or manifest.ExistingPod; " +
	"otherwise follow \"Taking over a running cluster\" in docs/usage.md"

var errOtherTool = reason.Advise(errors.New("this voter runs with unsealed settings that etcdjoin has not written"), adoptHint)

// checkKeepsSettings returns an error if a start of the member id with the settings next would overwrite a file of another tool,
// or hide the one with which that member has run. It accepts a file that names the Spec's data, if the Spec has all of its settings.
func (h *hostFile) checkKeepsSettings(ctx context.Context, id cluster.ID, next hostSettings) error {
	for _, file := range slices.Backward(h.rendered.displacedFiles()) { // a unit comes before its environment file
		if !file.foreign {
			continue
		}
		now, _ := file.load() // an unreadable file names no data
		runsMember := h.hasDataOf(now) && holdsMember(ctx, now.dataDir(), id)
		dropped := droppedSettings(now, h.original, next)
		if file.options != nil {
			dropped = append(dropped, file.options()...)
		}
		switch {
		case !file.overwritten && !runsMember: // such as the unit of a newly installed package
		case !h.hasDataOf(now):
			return reason.Advise(fmt.Errorf("this call would overwrite %s, which etcdjoin has not written", file.path),
				"if another etcd uses that file, "+file.fix+"; if nothing uses it, move it away; "+adoptHint)
		case len(dropped) > 0:
			return reason.Advise(fmt.Errorf("%s has settings that etcdjoin has not written, and that the Spec lacks: %s",
				file.path, reason.Shown(strings.Join(dropped, ", "))), adoptHint)
		case environmentFileOf(file.path) == h.path: // now has the settings of both files
			return nil
		}
	}
	return nil
}

// checkAdopts returns an error if the Spec is faulty, or lacks settings that another tool has written.
func (h *hostFile) checkAdopts(ctx context.Context, c hookCall) error {
	files, err := h.content.filesFor(ctx, c)
	if err != nil {
		return err
	}
	next, _ := h.content.preview(files) // unknown settings lack all others
	return h.checkKeepsSettings(ctx, c.member.ID, next)
}

func (h *hostFile) checkSparesOtherTool(ctx context.Context, c hookCall) error {
	var unsealed error
	if c.occasion == atStart && h.DataLocked() { // the lock may be that of a backup program
		unsealed = h.checkSealedByOtherTool(ctx, c.member.ID)
	}
	return finding.All(finding.Doubt(unsealed), h.checkKeepsSettings(ctx, c.member.ID, c.next))
}

// hasDataOf reports whether the settings name the config's data.
func (h *hostFile) hasDataOf(now hostSettings) bool {
	return now.dataDir().Dir != "" && now.dataDir().database() == h.data.database()
}

// droppedSettings returns the names of the settings of old that wanted does not mention, and that next lacks or changes.
func droppedSettings(old hostSettings, wanted Spec, next hostSettings) (names []string) {
	ofStart := []string{"name", advertisePeer, "initial-cluster", "initial-cluster-state", tokenSetting}
	all := slices.Concat(mapped(fields, func(f field) string { return f.name }), slices.Sorted(maps.Keys(old.spec.Settings)))
	for _, name := range all {
		was, is := setting.SplitList(old.spec.get(name)), setting.SplitList(next.spec.get(name))
		lacksValue := slices.ContainsFunc(was, func(value string) bool { return !slices.Contains(is, value) })
		if lacksValue && wanted.get(name) == "" && !slices.Contains(ofStart, name) {
			names = append(names, name)
		}
	}
	names = append(names, filter(old.view().unknownFlags(), func(name string) bool { return wanted.Unknown[name] == "" })...)
	if !slices.Contains([]string{"", "root", "0"}, old.view().account().User) && cmp.Or(wanted.Unit.User, next.view().account().User) == "" {
		names = append(names, "etcd's user")
	}
	kept := next.spec.Pod.extras()
	return append(names, filter(old.spec.Pod.extras(), func(name string) bool { return !slices.Contains(kept, name) })...)
}

// extras names the variables and limits of a pod.
func (p Pod) extras() []string {
	return slices.Concat(
		mapped(p.Env, func(v EnvVar) string { return "the pod's variable " + v.Name }),
		mapped(slices.Sorted(maps.Keys(p.Limits)), func(name string) string { return "the pod's limit of " + name }))
}

// checkSealedByOtherTool returns an error if the member id has its data on this host, and runs with settings of another tool that show no seal.
func (h *hostFile) checkSealedByOtherTool(ctx context.Context, id cluster.ID) error {
	if h.rendered.writtenByHooks() || h.Stopped() {
		return nil
	}
	now, found := h.settingsOf(ctx, member.StartSpec{MemberID: id})
	if now.isSealed() || !found && !holdsMember(ctx, h.data, id) {
		return nil
	}
	return errOtherTool
}

// checkSparesOtherCluster finds a second etcd on this host whose files the call would replace or hide. An edited file
// needs no check, because it names the config's own data, which the operation checks. The Start hook checks only
// a learner, which another program may have added.
//
// It misses the other etcd in these cases, if the hooks have written its file, or if the call only hides that file:
//   - That etcd is stopped, or no client has used its cluster. It looks like a retired cluster, or like a new package.
//   - A founding or Restart has its peer URL. Both servers cannot run together, so the call counts as its replacement.
//   - Config.CallStart, or a join without Config.DataDir, has its data directory. These calls omit the check of the data.
//   - A join starts a listed voter, or a founding starts a founder that has data, because the quorum may need that start.
//   - The file names its data by no absolute path: with a relative data-dir, with Debian's /etc/default/etcd as
//     Unit.EnvironmentFile, or if its unit names the data in a flag.
//   - This program cannot read or parse that file, or cannot read that data. There is usually no warning.
//   - Restart gets a new Unit.EnvironmentFile and the name of its unit. That looks like the repair of two units with one file.
//   - A voter is added directly, and Config.MayAdd omits the ready-made hook.
func (h *hostFile) checkSparesOtherCluster(ctx context.Context, c hookCall) error {
	return cmp.Or(mapped(h.rendered.displacedFiles(), func(file displacedFile) error { return h.checkUnshared(ctx, c, file) })...)
}

// checkUnshared returns an error if file describes a running member of another cluster. It accepts a server that the member
// is meant to replace: one with its data directory, or, in a founding or Restart, one with one of its peer URLs.
// A join needs this check even with the same peer URL, because its own check misses a server with another CA.
func (h *hostFile) checkUnshared(ctx context.Context, c hookCall, file displacedFile) error {
	now, _ := file.load() // an unreadable file names no data
	dir, alone, clusterID := now.dataDir(), c.occasion == atFound, cmp.Or(c.start.ClusterID, c.ClusterID)
	takesURL := (alone || c.InRestart) && peerurl.Overlap(now.own().PeerURLs, c.member.PeerURLs)
	if dir.database() == h.data.database() || takesURL || !locked(dir.database()) {
		return nil
	}
	getsNewEnvironmentFile := c.InRestart && file.mayBeShared && h.WrittenFor() == 0
	if getsNewEnvironmentFile && now.memberID != 0 {
		return nil // two units may read the file that the hooks have written, and this Restart is the repair
	}
	data, _ := dir.Inspect(ctx) // unreadable data names no member
	otherCluster := alone || clusterID != 0 && clusterID != data.ClusterID
	if data.Kind != cluster.DataMember || !otherCluster || neverUsed(ctx, dir) {
		return nil
	}
	err := fmt.Errorf("this call would replace or hide %s, which describes member %s (%s) of another cluster, %s, and that member runs on its data in %s",
		file.path, data.MemberID, now.own().Name, data.ClusterID, dir.Dir)
	return reason.Advise(err, file.fix+"; if that etcd now starts from another file, move this file away; "+
		"only if this member replaces that etcd, stop and disable that etcd first")
}
