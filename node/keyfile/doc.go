// Package keyfile imports and exports keys and values in file formats that other tools use.
//
// This package is not a public API and may change in any release.
//
// The formats are:
//
//   - [Lines]: one JSON object per key, with the same fields as a key listing: key, type, value or
//     base64, and ends or ttl. The objects may also be the items of an array.
//   - [Etcd]: the output of "etcdctl get --prefix KEY -w json"; see
//     https://etcd.io/docs/v3.6/dev-guide/interacting_v3/.
//   - [Consul]: the output of "consul kv export", which "consul kv import" reads, and of "consulate
//     kv backup".
//   - [Tree]: nested settings in JSON or YAML, whose names become the segments of a key.
//   - [Env]: the variables of a .env file.
//   - [Table]: CSV with the columns key and value, and optionally the other fields of [Lines].
//   - [Etcdctl]: a shell script with one command per key. This format is for export only.
//   - [Folder]: a directory with one file per key. This format is for import only.
//
// A [Reader] detects the JSON formats automatically and accepts Windows encodings and line endings.
// It does not check whether a cluster would accept the keys. It holds the file in memory, except for
// the large collections that a [Spool] has moved to a temporary file.
//
// # Invariants
//
//   - Every part of a file becomes part of an [Entry], is described by one of [Reader.Notes], or
//     causes a [SyntaxError]. The only exceptions are comments and the revision numbers of other
//     stores. A note that affects data, and not only the layout, has [Note].IsLoss.
//   - A file that an earlier release exported yields the same entries as in that release.
//
// # Leading slashes
//
// Most etcd keys start with a slash. A key's URL already contains that slash, so [Entry.Name] omits
// it. If the slash is part of the name, a [Writer] marks the entry so that it is read back with
// [Entry].KeepSlash.
//
// # Example
//
//	r, err := keyfile.NewReader(text, "")
//	for entry, err := range r.Entries() {
//		...
//	}
//	notes := r.Notes()
package keyfile
