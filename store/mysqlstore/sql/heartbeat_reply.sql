-- Reads the reply to a heartbeat: the server's time in microseconds, the server's identity, the node's previous
-- sequence number, and the milliseconds since a loss of records was suspected (NULL if none was).
SELECT TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)),
	@@server_id, @@hostname, @@port,
	(SELECT decision FROM {table} WHERE {own}),
	(SELECT {now} - change_time FROM {table} WHERE {loss} AND expire_time > {now})
