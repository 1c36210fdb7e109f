package manifest

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/initialcluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// check applies the rules that involve several settings. Most come from embed.Config.Validate and
// would make etcd exit.
func (r *resolved) check(faults *Faults) {
	r.checkRequired(faults)
	r.checkName(faults)
	r.checkListen("ListenPeerURLs", r.ListenPeerURLs, r.PeerTLS, faults)
	r.checkListen("ListenClientURLs", r.ListenClientURLs, r.ClientTLS, faults)
	r.checkListen("MetricsURLs", r.MetricsURLs, r.ClientTLS, faults)
	r.checkListen(settingField("listen-client-http-urls"), splitList(r.values["listen-client-http-urls"]), r.ClientTLS, faults)
	r.checkAdvertised("AdvertisePeerURLs", r.AdvertisePeerURLs, faults)
	r.checkAdvertised("AdvertiseClientURLs", r.AdvertiseClientURLs, faults)
	checkTLS("ClientTLS", r.ClientTLS, faults)
	checkTLS("PeerTLS", r.PeerTLS, faults)
	faults.addIf(r.InitialClusterState == "new" && !r.founds, "InitialClusterState",
		"must be %q: with the state new, a joining member creates a separate cluster; use Spec.For, or Spec.Found for a first member", existing)
	checkCluster(r.InitialCluster, r.Name, r.AdvertisePeerURLs, faults)
	checkMembershipSettings(r.values, r.InitialCluster, faults)
	*faults = append(*faults, settingFaults(r.values, "", r.table)...)
	faults.addIf(!r.Bare && len(r.ListenClientURLs) > 0 && len(r.AdvertiseClientURLs) == 0, "AdvertiseClientURLs", "must be set with ListenClientURLs")
	faults.addIf(r.WALDir != "" && r.WALDir == r.DataDir, "WALDir", "must not be DataDir")
	for _, key := range filter(slices.Sorted(maps.Keys(r.Pod.Annotations)), isKubeletAnnotation) {
		faults.add(fmt.Sprintf("Pod.Annotations[%q]", key), mirrorWhy+": remove it")
	}
}

func (r *resolved) checkRequired(faults *Faults) {
	if r.Bare {
		return
	}
	for _, f := range fields[:9] { // the fields up to and including InitialCluster
		_, given := r.values[f.name]
		optional := f.name == "wal-dir" || f.name == "listen-metrics-urls"
		faults.addIf(!given && !optional && f.get(&r.Spec) == "", f.path, "must be set%s", only(f.identity, ", here or by the StartSpec given to For"))
	}
}

// checkName rejects a name that is invalid in --initial-cluster.
func (r *resolved) checkName(faults *Faults) {
	var bad *initialcluster.Error
	if errors.As(initialcluster.CheckName(r.Name), &bad) && plainText(r.Name) == nil {
		faults.add("Name", "%s", bad.Rule)
	}
}

// checkListen requires an IP address or localhost in listen URLs, and a certificate for https.
func (r *resolved) checkListen(field string, raw []string, tls TLS, faults *Faults) {
	for i, text := range raw {
		u, err := url.Parse(text)
		if err != nil || strings.HasPrefix(u.Scheme, "unix") {
			continue
		}
		at := fmt.Sprintf("%s[%d]", field, i)
		if host := u.Hostname(); u.Scheme == "" || u.Host == "" {
			faults.add(at, "must be a URL of the form http://IP:PORT, not %q", text)
		} else if host != "localhost" && net.ParseIP(host) == nil {
			faults.add(at, "must have an address to listen on, not the name %q: set %s, to %s for example", host, field, u.Scheme+"://"+joinPort("0.0.0.0", u.Port()))
		}
		faults.addIf(u.Scheme == "https" && tls.CertFile == "" && !tls.Auto, at, "is https, which needs a certificate: set CertFile and KeyFile")
	}
}

// checkAdvertised rejects unspecified addresses such as 0.0.0.0, which other hosts cannot dial.
func (r *resolved) checkAdvertised(field string, raw []string, faults *Faults) {
	for i, text := range raw {
		if u, err := peerurl.Parse(text); err == nil && u.Unspecified() {
			faults.add(fmt.Sprintf("%s[%d]", field, i), "must be an address that other hosts can dial, not %s", text)
		}
	}
}

func checkTLS(field string, tls TLS, faults *Faults) {
	faults.addIf((tls.CertFile == "") != (tls.KeyFile == ""), field, "must have CertFile and KeyFile, or neither")
	faults.addIf((tls.ClientCertFile == "") != (tls.ClientKeyFile == ""), field, "must have ClientCertFile and ClientKeyFile, or neither")
	faults.addIf(tls.ClientCertAuth && tls.TrustedCAFile == "" && !tls.Auto, field, "must have TrustedCAFile to check client certificates against")
}

// checkCluster checks that an initial cluster is valid and contains the member.
func checkCluster(value, name string, peerURLs []string, faults *Faults) {
	cluster, err := ParseInitialCluster(value)
	if value == "" || err != nil {
		faults.addIf(value != "", "InitialCluster", "%v", err)
		return
	}
	shared, rule := sharedURL(cluster), ownEntryProblem(cluster, name, peerURLs)
	faults.addIf(shared != "", "InitialCluster", "must not have %s twice: etcd exits", shared)
	faults.addIf(rule != "" && initialcluster.CheckName(name) == nil, "InitialCluster", "%s", rule)
}

// checkMembershipSettings refuses settings that keep a server from being an ordinary member.
func checkMembershipSettings(values map[string]string, initialCluster string, faults *Faults) {
	faults.addIf(values["force-new-cluster"] == "true", settingField("force-new-cluster"), "must not be set: it creates a cluster that contains only this member")
	if v := values["proxy"]; v != "" && v != "off" {
		faults.add(settingField("proxy"), "must be off: a proxy is not a member")
	}
	for _, name := range []string{"discovery", "discovery-srv", "discovery-endpoints"} {
		if values[name] != "" && initialCluster != "" {
			faults.add(settingField(name), "must not be combined with initial-cluster: etcd accepts only one bootstrap method")
		}
	}
}
