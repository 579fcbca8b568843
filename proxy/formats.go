package proxy

import (
	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// plaintextSetting is what versions up to 0.6.0 did without a value of tls.
const plaintextSetting = `# The upgrade added this line, so that clients without TLS keep working. Delete it once they all use TLS, and
# reload the proxy. It then refuses plaintext for groups with tls = "on".
tls = "both"

`

// keepsPlaintext reports whether a proxy without a value of tls has served clients under a version up to 0.6.0. It
// accepts plaintext until its settings have a value.
func keepsPlaintext(c specfile.ProxyConfig, cache routeCache) bool {
	savedByOldProxy := len(cache.Routes) > 0 && cache.Protocol == 0
	return c.TLS == "" && !c.Local && (savedByOldProxy || cache.KeepsPlaintext)
}

// UpgradeSettings writes that behavior into the settings file at path, and reports whether it had to.
func UpgradeSettings(path string) (changed bool, _ error) {
	c, _, err := specfile.ProxySettings(path)
	if err != nil {
		return false, err
	}
	if cache, _ := readCache(c.WithDefaults()); !keepsPlaintext(c, cache) { // without the cache, it has served nobody
		return false, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return false, err
	}
	return true, renameio.WriteFile(path, append([]byte(plaintextSetting), text...), 0o644, renameio.WithExistingPermissions())
}
