// Package keyfile imports and exports keys and values in file formats that other tools use.
//
// The formats are:
//
//   - [Lines]: one JSON object per key, with the same fields as a key listing: key, type, value or
//     base64, and ends.
//   - [Etcd]: the output of "etcdctl get --prefix KEY -w json"; see
//     https://etcd.io/docs/v3.6/dev-guide/interacting_v3/.
//   - [Consul]: the output of "consul kv export", which "consul kv import" reads, and of "consulate
//     kv backup".
//   - [Tree]: nested settings in JSON or YAML, whose names become the segments of a key.
//   - [Env]: the variables of a .env file.
//   - [Table]: CSV with the columns key and value.
//   - [Etcdctl]: a shell script with one command per key. This format is for export only.
//
// A [Reader] detects the JSON formats automatically and accepts Windows encodings and line endings.
// It does not check whether a cluster would accept the keys. Keys from etcd and Consul may start
// with a slash, as most etcd keys do. A key's URL already contains that slash, so [Entry.StoredKey]
// omits it.
//
//	r, err := keyfile.NewReader(text, "")
//	for entry, err := range r.Entries() {
package keyfile
