package redisimport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Endpoint is a database on a server, and the credentials for it.
type Endpoint struct {
	Address        string      // HOST:PORT
	TLS            *tls.Config // nil for plain TCP
	User, Password string
	Database       int
	// Dial, if not nil, opens the connections, including any TLS.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// String returns the URL of e without its credentials.
func (e Endpoint) String() string {
	scheme := "redis"
	if e.TLS != nil {
		scheme = "rediss"
	}
	return fmt.Sprintf("%s://%s/%d", scheme, e.Address, e.Database)
}

var urlStart = regexp.MustCompile(`(?i)^[\s"']*([a-z][a-z0-9+-]+://|(redis|valkey)s?:|[^/\\]*:[^\\]*@)`)

// LooksLikeURL reports whether text is meant as a URL, even a mistyped one. Such text may contain a
// password, and must not be printed.
func LooksLikeURL(text string) bool { return urlStart.MatchString(text) }

const urlForm = "redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]"

// ParseURL parses a URL with the scheme redis, rediss, valkey or valkeys. As in redis-cli,
// credentials without a colon are a password. Special characters in them may be URL-encoded or
// literal. Errors do not quote the URL.
func ParseURL(text string) (e Endpoint, err error) {
	scheme, rest, _ := strings.Cut(strings.TrimSpace(text), "://")
	switch strings.ToLower(scheme) {
	case "redis", "valkey":
	case "rediss", "valkeys":
		e.TLS = new(tls.Config)
	default:
		return Endpoint{}, errors.New("the URL must start with redis://, or with rediss:// for TLS")
	}
	// Check this first, because an @ in the parameter would turn a part of the password into the
	// host.
	if strings.Contains(rest, "?password=") || strings.Contains(rest, "&password=") {
		return Endpoint{}, errors.New("the URL has a password parameter; use the form " + urlForm)
	}
	if credentials, host, found := strings.CutLast(rest, "@"); found {
		user, password, hasUser := strings.Cut(credentials, ":")
		if !hasUser {
			password = user
			user = ""
		}
		e.User = unescape(user)
		e.Password = unescape(password)
		rest = host
	}
	u, err := url.Parse("redis://" + rest)
	if err != nil || u.Fragment != "" || strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(u.Host, "[") {
		return Endpoint{}, errors.New("the URL has an invalid host or port; expected " + urlForm)
	}
	port := cmp.Or(u.Port(), "6379")
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return Endpoint{}, errors.New("the port in the URL must be from 1 to 65535")
	}
	e.Address = net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), port)
	e.Database, err = parseDatabase(u)
	if err != nil {
		return Endpoint{}, err
	}
	return e, nil
}

// parseDatabase returns the database in the path of u, or in the parameter db as in redis-py.
func parseDatabase(u *url.URL) (int, error) {
	text := strings.Trim(u.Path, "/")
	if u.RawQuery != "" {
		parameter, isDatabase := strings.CutPrefix(u.RawQuery, "db=")
		if !isDatabase || text != "" || strings.Contains(parameter, "&") {
			return 0, errors.New("the URL has unsupported parameters; expected " + urlForm)
		}
		text = parameter
	}
	database, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 31)
	if err != nil {
		return 0, errors.New("the database in the URL must be a number; expected " + urlForm)
	}
	return int(database), nil
}

// unescape decodes text, unless a % in it shows that it is not URL-encoded.
func unescape(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}
