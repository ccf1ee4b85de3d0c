// Package dbhealth defines the record of a database's health, and who may see it.
//
// Package atomicdb creates the records. 'snakes status', the metrics, the web UI and the API all derive
// their reports from them, so that they agree. Releases before 1.6.0 have one field of client.Members
// for each state or warning instead. [Set] and [Of] convert to and from those fields, and a new warning
// needs no such field.
package dbhealth
