package node

import (
	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
)

// SavedAddresses returns the HOST:PORT of each member that the node with this data directory knew
// when it last ran, including its own address. The node does not need to be running. The error
// wraps fs.ErrNotExist if no node has used the directory, and fs.ErrPermission if the directory
// belongs to another user.
func SavedAddresses(dir string) ([]string, error) {
	return membership.SavedAddresses(func(name string) ([]byte, error) { return disk.ReadState(dir, name) })
}
