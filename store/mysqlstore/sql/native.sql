-- The table of records, version 1. Keys are compared byte for byte: BINARY and VARBINARY neither fold case nor
-- ignore trailing spaces. Times are Unix milliseconds by the server's clock; durations are milliseconds.
CREATE TABLE IF NOT EXISTS {table} (
  key_hash     BINARY(32)     NOT NULL COMMENT 'SHA-256 of the four parts, each after its length in four bytes',
  application  VARBINARY(256) NOT NULL COMMENT 'consuming application; a part over 255 bytes is ~ and its SHA-256',
  topic        VARBINARY(256) NOT NULL,
  tag          VARBINARY(256) NOT NULL,
  id           VARBINARY(256) NOT NULL COMMENT 'the business key',
  status       VARBINARY(16)  NOT NULL COMMENT 'CONSUMING, RELEASED, CONSUMED or PARKED',
  owner        BINARY(16)     NOT NULL COMMENT 'owner ID of the delivery that wrote status',
  attempts     INT            NOT NULL COMMENT 'number of claims, except those released before the handler ran',
  runs         INT            NOT NULL DEFAULT 0 COMMENT 'claims that were released after the handler ran',
  lease_ms     BIGINT         NOT NULL COMMENT 'lease of the claim',
  horizon_ms   BIGINT         NOT NULL COMMENT 'attempt retention: how long the record stays after its lease',
  keep_ms      BIGINT         NOT NULL COMMENT 'retention of a done (CONSUMED) or dead (PARKED) record',
  fence        BIGINT         NOT NULL DEFAULT 0 COMMENT 'last fencing token',
  found        INT            NOT NULL DEFAULT 0 COMMENT 'code of the state that the complete found',
  decision     BIGINT         NOT NULL DEFAULT 0 COMMENT 'temporary value of a statement',
  change_time  BIGINT         NOT NULL COMMENT 'when status or owner changed last',
  expire_time  BIGINT         NOT NULL COMMENT 'when the record counts as absent; the lease of a claim ends horizon_ms before',
  note         VARBINARY(16000) NOT NULL DEFAULT '' COMMENT 'saved steps of an unfinished key; metadata text in rows with the status NOTE',
  PRIMARY KEY (key_hash),
  KEY status_expire_time (status, expire_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8 COMMENT='rocketmq-dedup records, version 1'
