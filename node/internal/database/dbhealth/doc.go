// Package dbhealth defines the record of a database's health, and who may see it.
//
// Package engine creates the records. 'snakes status', the metrics, the web UI and the API all derive
// their reports from them, so that they agree. [Set] also fills the lists of numbers in client.Members, and a new
// warning needs no such list.
package dbhealth
