package client

import "time"

// RedisRejection describes the rejections of one Redis command with one error code. A node reports
// those that Redis would have accepted, because applications often ignore such errors.
type RedisRejection struct {
	// Command is the name of the command in lower case.
	Command string `json:"command"`
	// Code is UNSUPPORTED, CROSSSLOT or TOOLARGE.
	Code string `json:"code"`
	// Feature describes what snakes lacks, such as "streams".
	Feature string `json:"feature,omitempty"`
	// Detail is the last error for a transaction above the limits of a database. It names the limit, the
	// script and the database, and says what helps.
	Detail string `json:"detail,omitempty"`
	// Count is the number of rejections. It restarts after an hour without any.
	Count uint64 `json:"count"`
	// Client is the address of the client that was rejected last, and Last is when.
	Client string    `json:"client"`
	Last   time.Time `json:"last"`
}
