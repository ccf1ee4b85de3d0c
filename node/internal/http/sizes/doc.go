// Package sizes finds the real size of collections in the records of one node, for listings and the web UI.
//
// The record of a paged collection is only its root, and the index does not know content types. Reading every
// listed record would make listings slow, so the package starts from the pages instead: their keys repeat the key
// for which they were created. Only after a RENAME does it have to read other records to find a root.
//
// The results describe this node's copies, which may lag behind the cluster. A record that cannot be read keeps
// the size that the index has for it. The package checks no scopes.
package sizes
