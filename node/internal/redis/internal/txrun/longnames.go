package txrun

// Note implements keyspace.LongNames.
func (r *runner) Note(key, name string) {
	if r.longNames == nil {
		r.longNames = make(map[string]string)
	}
	r.longNames[key] = name
}

// Name implements keyspace.LongNames.
func (r *runner) Name(key string) (string, error) { return r.tx.Name(key), nil }

// keepNames stores the whole names of the long keys that a transaction has used.
func (r *runner) keepNames() {
	for key, name := range r.longNames {
		r.tx.KeepName(key, name)
	}
}
