package disk

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/protocol7/snakes/replication"
)

const (
	// maxName is the longest file name that common file systems accept. Those that encrypt names
	// accept only maxPathName. The lower limit applies only to non-alphanumeric keys, because
	// alphanumeric keys may have files with longer names from data format 1.
	maxName     = 255
	maxPathName = 143
	// readablePart is the number of bytes of a long key that stay readable in its file name.
	// readablePath is the same for non-alphanumeric keys.
	readablePart = 100
	readablePath = 70
)

// keyPath returns the file of a valid key: keys/<2 hex>/<name>. The directory is the first byte of
// the SHA-256 of the key.
//
// Two keys never share a file, even on file systems that ignore case or restrict the characters of
// names. The name is the key with "_a" for "A" and so on: lower-case letters, digits and "_" only.
// A name that Windows reserves for a device gets a "-" at its end. A name longer than maxName is
// cut, and followed by "-" and the SHA-256 of the key in hexadecimal. The three forms cannot
// collide: the first has no "-", the second has it at the end, the third before other characters.
//
// The names of keys with other characters than letters and digits begin with ","; see pathFileName.
func keyPath(key string) string {
	hash := sha256.Sum256([]byte(key))
	name := ""
	if replication.IsAlphanumericKey(key) {
		name = plainFileName(key, hash)
	} else {
		name = pathFileName(key, hash)
	}
	return keysDir + "/" + hex.EncodeToString(hash[:1]) + "/" + name
}

// sortByDirectory returns the keys in the order of their directories, and sorted within each. Files are
// cheaper to write in that order, because neighbours share directory blocks and inode blocks.
func sortByDirectory(keys []string) []string {
	var directories [256][]string
	for _, key := range keys {
		i := sha256.Sum256([]byte(key))[0]
		directories[i] = append(directories[i], key)
	}
	for _, directory := range directories {
		slices.Sort(directory)
	}
	return slices.Concat(directories[:]...)
}

func plainFileName(key string, hash [sha256.Size]byte) string {
	name := appendFolded(make([]byte, 0, len(key)+8), key)
	switch {
	case len(name) > maxName:
		return string(name[:readablePart]) + "-" + hex.EncodeToString(hash[:])
	case isDevice(string(name)):
		return string(name) + "-"
	}
	return string(name)
}

// appendFolded appends text to name with "_a" for "A" and so on.
func appendFolded(name []byte, text string) []byte {
	for _, c := range []byte(text) {
		if 'A' <= c && c <= 'Z' {
			name = append(name, '_', c+'a'-'A')
		} else {
			name = append(name, c)
		}
	}
	return name
}

// pathFileName returns the file name of a key with other characters than letters and digits. It is
// the path of the key's URL, with "," for each slash, including the first, ";" for ":", "__" for
// "_", "%c3" for "%C3", and "_a" for other "A". So it is never a device, a hidden file or an option
// of a command. Windows drops a dot at the end of a name, so such a name gets one more ",". A name
// that is too long is cut, and followed by ",," and the SHA-256 of the key.
func pathFileName(key string, hash [sha256.Size]byte) string {
	name := append(make([]byte, 0, len(key)+8), ',')
	for i := 0; i < len(key); i++ {
		switch c := key[i]; c {
		case '/':
			name = append(name, ',')
		case ':':
			name = append(name, ';')
		case '_':
			name = append(name, "__"...)
		case '%':
			name = append(name, strings.ToLower(key[i:i+3])...)
			i += 2
		default:
			name = appendFolded(name, key[i:i+1])
		}
	}
	if strings.HasSuffix(key, ".") {
		name = append(name, ',')
	}
	if len(name) > maxPathName {
		return string(name[:readablePath]) + ",," + hex.EncodeToString(hash[:])
	}
	return string(name)
}

// isDevice reports whether Windows opens a device instead of a file with the given lower-case name.
func isDevice(name string) bool {
	switch name {
	case "con", "prn", "aux", "nul":
		return true
	}
	port, found := strings.CutPrefix(name, "com")
	if !found {
		port, found = strings.CutPrefix(name, "lpt")
	}
	return found && len(port) == 1 && '0' <= port[0] && port[0] <= '9'
}

func joinPath(dir, name string) string {
	if dir == topDir {
		return name
	}
	return dir + "/" + name
}
