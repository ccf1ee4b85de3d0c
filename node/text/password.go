package text

import "regexp"

var (
	parameters = regexp.MustCompile(`(?s)([?&]\w+=).*`)
	userInfo   = regexp.MustCompile(`(?s)^([\w+]+://)?.*@`)
	// cutUserInfo matches the first part of a URL that was split at a comma in its password.
	cutUserInfo = regexp.MustCompile(`(?s)^([\w+]+://[^:/@\[]*:)\d*[^\d/?].*`)
)

// HidePassword masks the parts of an address that may be credentials, so that an error can quote it. Unlike
// url.URL.Redacted, it accepts an invalid URL, and masks a token in place of the user or in a parameter.
func HidePassword(address string) string {
	address = parameters.ReplaceAllString(address, "${1}xxxxx")
	address = userInfo.ReplaceAllString(address, "${1}xxxxx@")
	return cutUserInfo.ReplaceAllString(address, "${1}xxxxx")
}
