package etcdjoin_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
)

func configWithPassword(password string) etcdjoin.DialConfig {
	return etcdjoin.DialConfig{
		Endpoints: []string{"https://a:2379", "https://b:2379"}, Username: "root", Password: password,
		PeerTLS: etcdjoin.TLSFiles{KeyFile: "/etc/peer.key"},
	}
}

func TestPrintedDialConfigIsSameForEachPassword(t *testing.T) {
	holders := map[string]func(etcdjoin.DialConfig) any{
		"value":    func(c etcdjoin.DialConfig) any { return c },
		"pointer":  func(c etcdjoin.DialConfig) any { return &c },
		"field":    func(c etcdjoin.DialConfig) any { return struct{ Dial etcdjoin.DialConfig }{c} },
		"embedded": func(c etcdjoin.DialConfig) any { return &struct{ etcdjoin.DialConfig }{c} },
		"slice":    func(c etcdjoin.DialConfig) any { return []*etcdjoin.DialConfig{&c} },
		"map":      func(c etcdjoin.DialConfig) any { return map[string]any{"dial": c} },
	}
	for name, hold := range holders {
		first, second := hold(configWithPassword("SECRET")), hold(configWithPassword("another one"))
		for _, verb := range "vsqxXdtbcoOUeEfFgG" {
			for _, flags := range []string{"", "+", "#", "-20.3"} {
				format := "%" + flags + string(verb)
				assert.Equal(t, fmt.Sprintf(format, first), fmt.Sprintf(format, second), "%s of %s", format, name)
			}
		}
		var line strings.Builder
		slog.New(slog.NewTextHandler(&line, nil)).Info("connecting", "config", first)
		assert.NotContains(t, line.String(), "SECRET", name)
		assert.Contains(t, line.String(), "https://b:2379", name)
	}
}

func TestPrintedDialConfigKeepsTypeAndOtherFields(t *testing.T) {
	assert.Regexp(t, `^etcdjoin.DialConfig{Endpoints:\[\]string{"https://a:2379", "https://b:2379"}.*"/etc/peer.key".*Username:"root", Password:"xxxxx"`,
		fmt.Sprintf("%#v", configWithPassword("SECRET")))
	assert.Regexp(t, `Endpoints:\[\]string\(nil\).*Password:""`, fmt.Sprintf("%#v", etcdjoin.DialConfig{}))
}

func TestDialConfigInJSONLogLacksPassword(t *testing.T) {
	var line strings.Builder
	config := configWithPassword("SECRET")
	slog.New(slog.NewJSONHandler(&line, nil)).With("value", config).Info("connecting", "pointer", &config, slog.Group("group", "value", config))
	assert.NotContains(t, line.String(), "SECRET")
	assert.Equal(t, 3, strings.Count(line.String(), `"Username":"root","Password":"xxxxx"`))
}

func TestPrintedDialConfigHidesMisplacedSecrets(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nSECRET\n"
	for _, config := range []etcdjoin.DialConfig{
		{Username: "root:SECRET"},
		{Endpoints: []string{"http://root:SECRET@a:2379"}},
		{Endpoints: []string{"http://root:SECRET", "SECRET@a:2379"}},
		{ClientTLS: etcdjoin.TLSFiles{KeyFile: key}, PeerTLS: etcdjoin.TLSFiles{CertFile: key, TrustedCAFile: key}},
	} {
		assert.NotContains(t, fmt.Sprint(config), "SECRET")
		stored, err := json.Marshal(config)
		require.NoError(t, err)
		assert.Contains(t, string(stored), "SECRET", "printing has changed the config")
	}
}

// A program can store its settings for the next boot.
func TestPrintedClientLacksPassword(t *testing.T) {
	endpoint := "unix://" + t.TempDir() + "/absent"
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{endpoint}, Username: "root", Password: "SECRET", LoginLater: true})
	require.NoError(t, err)
	defer client.Close()
	for _, verb := range []string{"%s", "%q", "%v", "%+v", "%#v"} {
		assert.NotContains(t, fmt.Sprintf(verb, []any{client, *client, client.EtcdClient}), "SECRET", verb)
		assert.NotContains(t, fmt.Sprintf(verb+verb, client, client.EtcdClient), "SECRET", verb)
	}
}

func TestDialConfigKeepsPasswordInJSON(t *testing.T) {
	stored, err := json.Marshal(configWithPassword("SECRET"))
	require.NoError(t, err)
	var loaded etcdjoin.DialConfig
	require.NoError(t, json.Unmarshal(stored, &loaded))
	assert.Equal(t, configWithPassword("SECRET"), loaded)
}
