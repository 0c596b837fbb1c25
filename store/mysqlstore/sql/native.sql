-- The table of records, version 1. Keys are compared byte for byte: BINARY and VARBINARY neither fold case nor
-- ignore trailing spaces. Times are Unix milliseconds by the server's clock; durations are milliseconds.
CREATE TABLE IF NOT EXISTS {table} (
  key_hash     BINARY(32)     NOT NULL COMMENT 'SHA-256 of the four parts, each after its length in four bytes',
  application  VARBINARY(256) NOT NULL COMMENT 'consuming application; a part over 255 bytes is ~ and its SHA-256',
  topic        VARBINARY(256) NOT NULL,
  tag          VARBINARY(256) NOT NULL,
  id           VARBINARY(256) NOT NULL COMMENT 'the business key',
  status        ENUM('CONSUMING','RELEASED','CONSUMED','PARKED','HEARTBEAT','METADATA') NOT NULL,
  owner         BINARY(16)       NOT NULL COMMENT 'owner ID of the delivery that wrote status',
  expire_time   BIGINT           NOT NULL COMMENT 'when the record counts as absent; a lease ends retention_ms before',
  retention_ms  BIGINT           NOT NULL COMMENT 'retention; for CONSUMING and RELEASED the attempt retention',
  lease_ms      BIGINT           NULL COMMENT 'lease of a claim',
  attempts      INT              NULL COMMENT 'claims, except those released before the handler ran; NULL is 1',
  runs          INT              NULL COMMENT 'claims that were released after the handler ran; NULL is 0',
  fencing_token BIGINT           NULL COMMENT 'last fencing token, or the number of a heartbeat',
  fingerprint   BIGINT           NULL COMMENT 'fingerprint of the message that completed the key',
  data          VARBINARY(16000) NULL COMMENT 'saved steps of an unfinished key, or metadata text',
  PRIMARY KEY (key_hash),
  KEY status_expire_time (status, expire_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8 COMMENT='rocketmq-dedup records, version 1'
