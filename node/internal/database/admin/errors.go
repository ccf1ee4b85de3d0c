package admin

import "github.com/protocol7/snakes/node/internal/frontend/errkind"

func errNoDatabase(number int) error {
	return errkind.Errorf(errkind.ErrNoResource, "Database %d does not exist.", number)
}

func errUnreadableHead(number int) error {
	return errkind.Errorf(errkind.ErrDatabaseState,
		"The metadata record of database %d is corrupt, and too few members have a readable copy. "+
			"Rebuild it with: snakes db check %[1]d --repair. "+
			"Or restore the database with --db %[1]d --replace, or drop it.",
		number)
}
