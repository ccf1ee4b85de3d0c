package contents

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// flushLimit is how long the files of an idle node may lag behind its journal. That normally takes a second.
const flushLimit = 30 * time.Second

// checkDigest returns an error unless the digest of n is that of its listed keys and its internal records.
//
// Internal records are the heads and pages of databases, conflicting values and settings. Neither a listing nor a
// backup has the version of a head, so they are read from the node's files.
func checkDigest(n *cluster.Node, listed map[string]histories.Found) error {
	ofListed := digestOf(listed)
	for deadline := time.Now().Add(flushLimit); ; time.Sleep(200 * time.Millisecond) {
		got, err := n.Digest()
		if err != nil {
			return err
		}
		if got.Keys != len(listed) {
			return fmt.Errorf("%s reports %d keys with its digest, but lists %d", n, got.Keys, len(listed))
		}
		internal, err := readInternalRecords(n.Data)
		if err == nil {
			want := fmt.Sprintf("%016x", ofListed^digestOf(internal))
			if got.Digest == want {
				return nil
			}
			err = fmt.Errorf("%s reports the digest %s, but its %d listed keys and %d internal records have %s",
				n, got.Digest, len(listed), len(internal), want)
		}
		if time.Now().After(deadline) {
			return err
		}
		// A node repairs a corrupt file only after it has read it, which a backup does. The response is irrelevant.
		n.Do(http.MethodGet, "/-/backup?r=1", "", "Prefer: handling=lenient")
	}
}

func digestOf(records map[string]histories.Found) (digest uint64) {
	for key, f := range records {
		digest ^= replication.DigestOf(key, f.Version)
	}
	return digest
}

// headerPattern matches the key and the version in the first line of a record file. See package disk.
var headerPattern = regexp.MustCompile(`^snakes1 \S+ key=(\S+) version=(\S+) `)

// readInternalRecords returns the versions of the internal records that have a file in a data directory.
func readInternalRecords(dir string) (map[string]histories.Found, error) {
	files, err := filepath.Glob(filepath.Join(dir, "keys", "*", ",-,*")) // the names of the keys that start with "-/"
	if err != nil {
		return nil, err
	}
	records := map[string]histories.Found{}
	for _, file := range files {
		key, v, err := readHeader(file)
		if err != nil {
			return nil, fmt.Errorf("read the header of %s: %w", file, err)
		}
		records[key] = histories.Found{Version: v}
	}
	return records, nil
}

func readHeader(file string) (key string, _ version.Version, _ error) {
	f, err := os.Open(file)
	if err != nil {
		return "", version.Version{}, err
	}
	defer f.Close()
	line, err := bufio.NewReader(f).ReadString('\n')
	if err != nil {
		return "", version.Version{}, err
	}
	fields := headerPattern.FindStringSubmatch(line)
	if fields == nil {
		return "", version.Version{}, fmt.Errorf("invalid line %.200q", line)
	}
	v, err := version.Parse(fields[2])
	return fields[1], v, err
}
