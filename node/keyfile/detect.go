package keyfile

import (
	"bytes"
	"errors"
)

// detectFormat returns the format of the file, judging by its first JSON value.
func (p *pass) detectFormat() (format Format, err error) {
	switch start := bytes.TrimSpace(p.text); {
	case len(start) == 0:
		return "", errorAt(0,
			"it is empty, possibly because an export failed; if that is intended, specify its format with --format")
	case start[0] != '{' && start[0] != '[' && start[0] != '/':
		first, _, _ := bytes.Cut(start, []byte("\n"))
		return "", errorAt(p.lineAt(bytes.Index(p.text, first)),
			"expected JSON, not %.40q; for YAML, a .env file or a table, pass --format tree, env or csv",
			bytes.TrimSpace(first))
	}
	err = p.eachDocument(func(first jsonValue) error {
		if isEtcdV2(first) || isEtcdV2(first.member("node")) {
			return errorAt(0, "it is a dump of etcd's v2 API, which snakes cannot read; export the keys with "+
				`'etcdctl get --prefix "" -w json' (v3), or convert them with this command:`+"\n  %s", convertEtcdV2)
		}
		format = formatOfDocument(first)
		return errStopped
	})
	if errors.Is(err, errStopped) {
		err = nil
	}
	return format, err
}

const convertEtcdV2 = `jq -c '.. | select(.key? and (.dir | not)) | {key, value, ends: .expiration}' FILE`

// isEtcdV2 reports whether v is a directory or a key in a response of etcd's v2 API.
func isEtcdV2(v jsonValue) bool {
	return v.member("dir").String() == "true" && v.member("nodes").isArray() ||
		!v.member("modifiedIndex").isAbsent() && !v.member("createdIndex").isAbsent()
}

func formatOfDocument(v jsonValue) Format {
	if v.isArray() {
		for _, first := range v.children() {
			if first.isArray() || !first.member("flags").isAbsent() {
				return Consul
			}
			break
		}
		return Lines
	}
	// A response of etcd without keys has only a header, but settings may have a "header" too.
	header := v.member("header")
	switch {
	case isLine(v):
		return Lines
	case v.member("kvs").isArray(), !header.member("cluster_id").isAbsent() && !header.member("member_id").isAbsent():
		return Etcd
	}
	return Tree
}

// isLine reports whether an object describes one key, rather than settings of which one is named
// "key". An object that could be a line with a misspelt field counts as a line, so that it is
// rejected.
func isLine(v jsonValue) bool {
	if key := v.member(fieldKey); key.isAbsent() || key.isObject() || key.isArray() {
		return false
	}
	if !v.member(fieldValue).isAbsent() || !v.member(fieldBase64).isAbsent() {
		return true
	}
	for _, child := range v.children() {
		if child.isObject() || child.isArray() {
			return false
		}
	}
	return true
}
