package etcdtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
)

// configField is an exported field of an embed.Config, or of a struct in it.
type configField struct {
	reflect.Value
	path string // such as "PeerTLSInfo.CertFile"
	flag string // name of etcd's flag; empty if there is none
}

// flagNames holds the flags of the fields that lack a JSON key with the flag's name.
var flagNames = map[string]string{
	"ListenPeerUrls":       "listen-peer-urls",
	"ListenClientUrls":     "listen-client-urls",
	"ListenClientHttpUrls": "listen-client-http-urls",
	"ListenMetricsUrls":    "listen-metrics-urls",
	"AdvertisePeerUrls":    "initial-advertise-peer-urls",
	"AdvertiseClientUrls":  "advertise-client-urls",
	"CORS":                 "cors",
	"HostWhitelist":        "host-whitelist",

	"SocketOpts.ReusePort":    "socket-reuse-port",
	"SocketOpts.ReuseAddress": "socket-reuse-address",

	"ClientAutoTLS":                  "auto-tls",
	"ClientTLSInfo.CertFile":         "cert-file",
	"ClientTLSInfo.KeyFile":          "key-file",
	"ClientTLSInfo.ClientCertFile":   "client-cert-file",
	"ClientTLSInfo.ClientKeyFile":    "client-key-file",
	"ClientTLSInfo.TrustedCAFile":    "trusted-ca-file",
	"ClientTLSInfo.ClientCertAuth":   "client-cert-auth",
	"ClientTLSInfo.CRLFile":          "client-crl-file",
	"ClientTLSInfo.AllowedHostname":  "client-cert-allowed-hostname",
	"ClientTLSInfo.AllowedHostnames": "client-cert-allowed-hostname",

	"PeerAutoTLS":                     "peer-auto-tls",
	"PeerTLSInfo.CertFile":            "peer-cert-file",
	"PeerTLSInfo.KeyFile":             "peer-key-file",
	"PeerTLSInfo.ClientCertFile":      "peer-client-cert-file",
	"PeerTLSInfo.ClientKeyFile":       "peer-client-key-file",
	"PeerTLSInfo.TrustedCAFile":       "peer-trusted-ca-file",
	"PeerTLSInfo.ClientCertAuth":      "peer-client-cert-auth",
	"PeerTLSInfo.CRLFile":             "peer-crl-file",
	"PeerTLSInfo.AllowedCN":           "peer-cert-allowed-cn",
	"PeerTLSInfo.AllowedCNs":          "peer-cert-allowed-cn",
	"PeerTLSInfo.AllowedHostname":     "peer-cert-allowed-hostname",
	"PeerTLSInfo.AllowedHostnames":    "peer-cert-allowed-hostname",
	"PeerTLSInfo.SkipClientSANVerify": "peer-skip-client-san-verification",
}

// configFields returns the fields of a struct in order. prefix is the path of a nested struct.
func configFields(config reflect.Value, prefix string) (fields []configField) {
	for i := range config.NumField() {
		field := config.Type().Field(i)
		path := prefix + field.Name
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if prefix != "" || key == "-" {
			key = ""
		}
		switch {
		case !field.IsExported():
		case field.Type.Kind() == reflect.Struct:
			fields = append(fields, configFields(config.Field(i), path+".")...)
		default:
			fields = append(fields, configField{config.Field(i), path, cmp.Or(flagNames[path], key)})
		}
	}
	return fields
}

func (f configField) equal(other configField) bool {
	return reflect.DeepEqual(f.Interface(), other.Interface())
}

// text returns the field as the value of a flag, and whether its type allows that.
func (f configField) text() (string, bool) {
	var items []string
	switch value := f.Interface().(type) {
	case []string:
		items = value
	case map[string]struct{}:
		items = slices.Sorted(maps.Keys(value))
	case []url.URL:
		for _, u := range value {
			items = append(items, u.String())
		}
	default:
		return fmt.Sprint(value), f.CanInt() || f.CanUint() || f.Kind() == reflect.Bool || f.Kind() == reflect.String
	}
	return strings.Join(items, ","), true
}

// parse sets the field to the value of a flag, and reports whether it could.
func (f configField) parse(text string) bool {
	switch field := f.Addr().Interface().(type) {
	case *string:
		*field = text
	case *[]url.URL:
		for raw := range strings.SplitSeq(text, ",") {
			u, err := url.Parse(raw)
			if err != nil {
				return false
			}
			*field = append(*field, *u)
		}
	default:
		return json.Unmarshal([]byte(text), field) == nil
	}
	return true
}
