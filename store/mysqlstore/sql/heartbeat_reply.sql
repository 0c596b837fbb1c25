-- Reads the reply to a heartbeat: the server's time in microseconds, the server's identity, the node's previous
-- sequence number (0 if none), and the milliseconds since a loss of records was suspected (NULL if none was).
SELECT TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)),
	@@server_id, @@hostname, @@port,
	IFNULL((SELECT fencing_token FROM {table} WHERE {own} AND expire_time > {now}), 0),
	(SELECT {now} - (expire_time - retention_ms) FROM {table} WHERE {loss} AND expire_time > {now})
