package yamltext

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
)

// withList returns the file in which the key "list" has these texts.
func withList(in string, texts ...string) (string, error) {
	b := &textfile.Buffer{Data: []byte(in)}
	d, err := Parse(b, "the program")
	if err != nil {
		return "", err
	}
	list := Child(d.Root, "list")
	if TypeOf(list) != List || len(list.Content) == 0 {
		return "", errors.New("the file has no list with items")
	}
	err = d.SetList(list, texts)
	return string(b.Data), err
}

func TestEditKeepsLayout(t *testing.T) {
	const before, after = "version: v1\nlist:\n  - etcd\n  - a\n", "version: v1\nlist:\n  - etcd\n  - b\n  - c\n"
	for name, through := range map[string]func(string) string{
		"plain file":              func(s string) string { return s },
		"CRLF":                    func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"byte order mark":         func(s string) string { return "\ufeff" + s },
		"no last line break":      func(s string) string { return strings.TrimSuffix(s, "\n") },
		"document marks":          func(s string) string { return "%YAML 1.1\n---\n" + s + "...\n" },
		"multibyte characters":    func(s string) string { return "# é日本\n" + strings.ReplaceAll(s, "v1", "v1 # 日本") },
		"Unicode line separators": func(s string) string { return "# é\u2028# x\u0085# y\n" + s },
		"tabs before comments":    func(s string) string { return strings.ReplaceAll(s, "- etcd\n", "- etcd\t# tab\n") },
		"tabs at line ends":       func(s string) string { return strings.ReplaceAll(s, "etcd\n", "etcd \t\n") },
	} {
		t.Run(name, func(t *testing.T) {
			out, err := withList(through(before), "etcd", "b", "c")
			require.NoError(t, err)
			assert.Equal(t, through(after), out)
		})
	}
}

func TestSetListKeepsCommentsOfRemainingItems(t *testing.T) {
	for texts, want := range map[string]string{
		"b":       "- b # 2\n",
		"a":       "- a # 1\n",
		"x b":     "- x # 1\n- b # 2\n",
		"x a z b": "- x\n- a # 1\n- z\n- b # 2\n",
		"b a":     "- b # 2\n- a\n",
	} {
		out, err := withList("list:\n- a # 1\n- b # 2\n", strings.Fields(texts)...)
		require.NoError(t, err)
		assert.Equal(t, "list:\n"+want, out, texts)
	}
}

func FuzzSetList(f *testing.F) {
	for _, in := range []string{"list:\n- c # 1\n- 'b'\n- >\n  d\n", "list: [b, # 1\n  a]", `{"list": ["c"]}`, "list: &l [c]\ncopy: *l"} {
		f.Add(in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		if textfile.Check([]byte(in)) != nil {
			return
		}
		out, err := withList(in, "a", "b")
		if err != nil {
			return
		}
		items := Items(First([]byte(out)), "list")
		require.Len(t, items, 2, out)
	})
}
