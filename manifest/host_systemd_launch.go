package manifest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
)

// launchOf describes a start of the unit u, which was read with the error err.
func (s systemdSupervisor) launchOf(u *unitScan, err error, next hostSettings) launch {
	if err != nil || u.mayProvideFiles(next) {
		return launch{mayWriteFiles: true}
	}
	return launch{
		sameNetwork:    s.runner.isDefault() && !u.hasOption(changesNetwork) && process.InNetworkOfSystemd(),
		user:           u.plainUser(next.keysInUse()),
		hasAllSettings: u.unreadable == nil && len(u.unresolved())+len(u.skipped) == 0,
	}
}

func (systemdSupervisor) sharesKernel(now hostSettings) bool {
	return !mayWrapEtcd(cmp.Or(now.spec.Unit.Program, defaultProgram)) && process.OnSystemdHost()
}

var changesNetwork = strings.Fields("PrivateNetwork NetworkNamespacePath")

// providesFiles lists the options with which a unit can create files, or show etcd other files than the host's.
var providesFiles = strings.Fields(`ExecStartPre ExecCondition BindPaths BindReadOnlyPaths RootDirectory RootImage
	LoadCredential LoadCredentialEncrypted SetCredential SetCredentialEncrypted ImportCredential`)

// mayProvideFiles reports whether an option of the unit, a wrapper of etcd or another unit may provide the files that next names.
func (u *unitScan) mayProvideFiles(next hostSettings) bool {
	fileFlags := filter(pathSettings, func(name string) bool { return strings.HasSuffix(name, "-file") })
	files := mapped(fileFlags, next.spec.get)
	return u.hasOption(providesFiles) || mayWrapEtcd(u.command[0].Text) || u.service.StartsOtherUnit(files)
}

func (u *unitScan) hasOption(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return len(u.service.Options(name)) > 0 })
}
