package keyfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxFolderNames limits the files and subdirectories of a directory. Links can multiply them
// without adding to its size.
const maxFolderNames = 1_000_000

// folder is a directory that has been read into memory.
type folder struct {
	entries []Entry
	skipped []string // see Reader.Skipped
}

// ReadFolder returns a reader of the files below dir, which may have limit bytes in total. The key of
// an entry is the relative path with slashes, and its value is the unchanged content of the file.
//
// Names that start with a dot are skipped, but links may lead through them, as in a ConfigMap that
// Kubernetes has mounted. A link that does not stay within dir, and a special file such as a socket,
// yield an entry with a Problem. ReadFolder stops if check returns an error for the path of a file or
// a subdirectory.
func ReadFolder(dir string, limit int64, check func(path string) error) (*Reader, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	w := &folderWalk{root: root, limit: limit, check: check}
	if w.resolved, err = resolve(dir); err != nil {
		return nil, err
	}
	if err := w.readDirectory("", []string{"."}); err != nil {
		return nil, err
	}
	return &Reader{Format: Folder, Imports: func(Entry) bool { return true }, folder: w.folder, last: new(pass)}, nil
}

// resolve returns the absolute form of a path, without links.
func resolve(path string) (string, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || filepath.IsAbs(path) {
		return path, err
	}
	workingDir, err := os.Getwd() // it can have links, so filepath.Abs would misread ".."
	if err == nil {
		workingDir, err = filepath.EvalSymlinks(workingDir)
	}
	return filepath.Join(workingDir, path), err
}

func (p *pass) readFolder() error {
	p.skipped = p.folder.skipped
	for _, e := range p.folder.entries {
		if err := p.emit(0, e); err != nil {
			return err
		}
	}
	return nil
}

// folderWalk is the state of ReadFolder. Its paths are relative to root, which keeps a link that
// changes during the walk from leading outside.
type folderWalk struct {
	folder
	root     *os.Root
	resolved string // the path of root
	check    func(path string) error
	limit    int64

	size  int64
	names int
}

// readDirectory adds the files of the last directory in parents, whose keys start with prefix.
func (w *folderWalk) readDirectory(prefix string, parents []string) error {
	dir := parents[len(parents)-1]
	listed, err := fs.ReadDir(w.root.FS(), filepath.ToSlash(dir))
	if err != nil {
		return err
	}
	if w.names += len(listed); w.names > maxFolderNames {
		return fmt.Errorf("it has more than %d files", maxFolderNames)
	}
	for _, e := range listed {
		key := prefix + e.Name()
		if strings.HasPrefix(e.Name(), ".") {
			w.skipped = append(w.skipped, key, key+"/")
			continue
		}
		path := filepath.Join(dir, e.Name())
		if err := w.check(filepath.Join(w.root.Name(), path)); err != nil {
			return err
		}
		if err := w.readPath(key, path, e.Type()&fs.ModeSymlink != 0, parents); err != nil {
			return err
		}
	}
	return nil
}

func (w *folderWalk) readPath(key, path string, isLink bool, parents []string) error {
	if isLink {
		target, err := filepath.EvalSymlinks(filepath.Join(w.resolved, path))
		if err != nil {
			return w.reject(key, "it is a link that cannot be followed")
		}
		if path, err = filepath.Rel(w.resolved, target); err != nil || !filepath.IsLocal(path) {
			return w.reject(key, "it is a link that leads out of the directory")
		}
	}
	info, err := w.root.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir() && slices.Contains(parents, path):
		return w.reject(key, "it is a link to a directory that contains it")
	case info.IsDir():
		return w.readDirectory(key+"/", append(slices.Clip(parents), path))
	case !info.Mode().IsRegular():
		return w.reject(key, "it is not a regular file")
	}
	return w.readFile(key, path, info.Size())
}

func (w *folderWalk) reject(key, problem string) error {
	w.entries = append(w.entries, Entry{Key: key, Problem: errors.New(problem)})
	w.skipped = append(w.skipped, key+"/") // it may stand for a directory
	return nil
}

func (w *folderWalk) readFile(key, path string, size int64) error {
	if w.size += size; w.size > w.limit {
		return fmt.Errorf("its files have more than %d bytes in total", w.limit)
	}
	in, err := w.root.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	value, err := io.ReadAll(io.LimitReader(in, size+1))
	if err == nil && int64(len(value)) != size {
		err = fmt.Errorf("%q changed while it was read; repeat the import", key)
	}
	w.entries = append(w.entries, Entry{Key: key, Value: value, Type: contentTypeOf(key, value)})
	return err
}

// contentTypes are the types by extension. Package mime would also consult the files of the machine,
// so that an import from another machine could rewrite unchanged keys.
var contentTypes = map[string]string{
	".css":  "text/css; charset=utf-8",
	".csv":  "text/csv; charset=utf-8",
	".gif":  "image/gif",
	".gz":   "application/gzip",
	".htm":  "text/html; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".jpeg": "image/jpeg",
	".jpg":  "image/jpeg",
	".js":   "text/javascript; charset=utf-8",
	".json": "application/json",
	".md":   "text/markdown; charset=utf-8",
	".pdf":  "application/pdf",
	".png":  "image/png",
	".svg":  "image/svg+xml",
	".toml": "application/toml",
	".wasm": "application/wasm",
	".webp": "image/webp",
	".xml":  "application/xml",
	".yaml": "application/yaml",
	".yml":  "application/yaml",
	".zip":  "application/zip",
}

// contentTypeOf returns the type of a file. The content decides only if the extension is unknown.
func contentTypeOf(name string, content []byte) string {
	other := "application/octet-stream"
	if utf8.Valid(content) && !slices.Contains(content, 0) {
		other = "text/plain; charset=utf-8"
	}
	return cmp.Or(contentTypes[strings.ToLower(filepath.Ext(name))], other)
}
