package rmqadmin

import "time"

// WithTimeout returns options with which one request may take as long as d.
func (o Options) WithTimeout(d time.Duration) Options {
	o.timeout = d
	return o
}
